import { LANES, variablesFor } from './lanes.mjs';
import { laneOf, PLAN_VARIABLE, readPlan, specOf } from './plan.mjs';
import { runQueue } from './queue.mjs';
import { WorkerPool } from './worker-pool.mjs';

function isWithinLaneLimit(test, running) {
  const { workers = Infinity } = LANES[laneOf(test)];
  return running.filter((other) => laneOf(other) === laneOf(test)).length < workers;
}

/** Replaces Jest's runner, which has a fixed number of workers, all with the same Node, flags and variables. */
export default class QueueRunner {
  constructor(globalConfig) {
    this.globalConfig = globalConfig;
  }

  async runTests(tests, watcher, onStart, onResult, onFailure) {
    const { globalConfig } = this;
    const { runtimes, extraWorkers } = readPlan();
    const { [PLAN_VARIABLE]: _plan, ...inherited } = process.env;
    const pool = new WorkerPool(globalConfig, tests[0].context);

    async function run(test) {
      if (watcher.isInterrupted()) return;
      const runtime = runtimes[laneOf(test)];
      await onStart(test);
      // Code recognizes Jest by the variable that its own runner sets.
      const env = { ...variablesFor(specOf(test), inherited), ...runtime.env, JEST_WORKER_ID: '1' };
      await pool.run(test, { ...runtime, env }).then(
        (result) => onResult(test, result),
        (error) => onFailure(test, error),
      );
    }

    try {
      await runQueue(tests, { run, workers: globalConfig.maxWorkers, extraWorkers, canJoin: isWithinLaneLimit });
    } finally {
      await pool.close();
    }
  }
}
