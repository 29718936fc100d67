import { isOnEngine, laneOf, readPlan, specOf } from './plan.mjs';
import { Reports } from './reports.mjs';

/** Stores the result of each spec when it ends. */
export default class LaneReporter {
  #reports = new Reports(readPlan().folder);

  onTestFileResult(test, { numFailingTests, testExecError, failureMessage, perfStats, testResults }) {
    this.#reports.append(laneOf(test), {
      spec: specOf(test),
      isOnEngine: isOnEngine(test),
      status: numFailingTests > 0 || testExecError ? 'failed' : 'passed',
      seconds: perfStats.runtime / 1000,
      cpuSeconds: perfStats.cpuSeconds,
      name: test.path,
      message: failureMessage ?? '',
      assertionResults: testResults,
    });
  }

  onRunComplete(_contexts, { runExecError }) {
    if (runExecError === undefined) this.#reports.markFinished();
  }
}
