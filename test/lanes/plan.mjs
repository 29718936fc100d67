// What run.mjs tells the parts of the queue that run inside Jest.
import { relative } from 'node:path';
import { ROOT } from '../../scripts/steps.mjs';

export const PLAN_VARIABLE = 'MMMQ_TEST_PLAN';

/**
 * @returns `runtimes`: by lane, the Node, its flags and the variables. `part`: see selection.mjs. `extraWorkers`: see
 * queue.mjs. `folder`: see reports.mjs.
 */
export function readPlan() {
  return JSON.parse(process.env[PLAN_VARIABLE]);
}

/** Jest calls a spec in a project a test. Each project has the name of its lane. */
export const laneOf = (test) => test.context.config.displayName.name;

export const specOf = (test) => relative(ROOT, test.path).replaceAll('\\', '/');

/** A lane can run a spec twice. Only the project that repeats it on an engine has a setup file. */
export const isOnEngine = (test) => test.context.config.setupFilesAfterEnv.length > 0;
