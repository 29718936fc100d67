import { relative } from 'node:path';
import { stripVTControlCharacters } from 'node:util';

const MAX_FAILURES = 10;
const MAX_MESSAGE_LINES = 8;
const MAX_LINE_LENGTH = 200;

/** The counts of a lane that could not run. */
export const NOT_RUN = { passed: 0, failed: 1, skipped: 0 };

/**
 * Counts the tests in Jest's JSON results. A spec that did not load has no tests but counts as a failure, and so does
 * a run that Jest ended with an error.
 */
export function countsOf(results, exitCode) {
  return {
    passed: results.numPassedTests,
    failed: results.numFailedTests + results.numRuntimeErrorTestSuites || Number(exitCode !== 0),
    skipped: results.numPendingTests + results.numTodoTests,
  };
}

/** The failed tests in Jest's JSON results, and the specs that failed outside a test. */
export function failuresOf(results, root) {
  return results.testResults
    .filter(({ status }) => status === 'failed')
    .flatMap(({ name, message, assertionResults }) => {
      const spec = relative(root, name).replaceAll('\\', '/');
      const tests = assertionResults.filter(({ status }) => status === 'failed');
      if (tests.length === 0) return [{ title: spec, message }];
      return tests.map((test) => ({ title: `${spec}: ${test.fullName}`, message: test.failureMessages.join('\n') }));
    });
}

/** The evidence check of the full tier, which counts as one test. Each problem names a tag that did not pass. */
export function evidenceOutcome(problems) {
  const failed = Number(problems.length > 0);
  const title = `${problems.length} tagged tests did not pass`;
  const failures = failed ? [{ title, message: problems.join('\n') }] : [];
  return { name: 'evidence', seconds: 0, passed: 1 - failed, failed, skipped: 0, failures };
}

/** The start of a failure's message, and its first stack frame in a spec. */
function excerptOf(message) {
  const lines = stripVTControlCharacters(message).split('\n');
  const isFrame = (line) => /^\s+at /.test(line);
  const start = lines.filter((line) => line.trim() !== '' && !isFrame(line)).slice(0, MAX_MESSAGE_LINES);
  const frame = lines.filter((line) => isFrame(line) && line.includes('.spec.ts')).slice(0, 1);
  return [...start, ...frame].map((line) => `  ${line.slice(0, MAX_LINE_LENGTH)}`);
}

/** Every line has the same prefix, so that .ci/run can repeat them. */
function failureLines(outcomes) {
  return outcomes
    .flatMap(({ name, failures = [] }) => failures.map((failure) => ({ name, ...failure })))
    .slice(0, MAX_FAILURES)
    .flatMap(({ name, title, message }) => [`${name} ${title}`, ...excerptOf(message)])
    .map((line) => `failed: ${line}`);
}

/** The first failures, because a long log is often cut. Then one line per lane, and the total as the last line. */
export function summaryOf(outcomes) {
  const text = ({ passed, failed, skipped }) => `${passed} passed, ${failed} failed, ${skipped} skipped`;
  const sum = (key) => outcomes.reduce((total, outcome) => total + outcome[key], 0);
  const lines = outcomes.map((outcome) => {
    const result = outcome.problem === undefined ? text(outcome) : `did not run: ${outcome.problem}`;
    return `${outcome.name.padEnd(10)} ${String(outcome.seconds).padStart(4)} s  ${result}`;
  });
  const total = text({ passed: sum('passed'), failed: sum('failed'), skipped: sum('skipped') });
  return [...failureLines(outcomes), ...lines, total].join('\n');
}
