import { join, resolve } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { releasedSource } from '../queues/support/released-source.js';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const PROGRAM = join(import.meta.dirname, 'job-waits.program.mjs');
const IMPOSSIBLE = ['has no worker', 'is due in an hour', 'is in a paused queue', 'has a paused worker'];
const FLOW = 'has a child without a worker';
const rejectedWith = (option: string, jobs: string[]) =>
  Object.fromEntries(jobs.map((which) => [`with ${option}, a hook awaits a job that ${which}`, 'rejected']));

/** The results of the programs, by the release that they stand for. */
const RESULTS = {
  f633f18a: {
    'nothing awaits the waits for 400 jobs': { started: 1, metClosedPool: 0 },
    'nothing awaits the wait for a job that is due in an hour': 1,
    'a hook awaits the job of a dead worker': 'rejected',
    'a hook awaits a job that awaits the next one in its queue': { started: 1, isRejected: true },
    ...rejectedWith('work: false', IMPOSSIBLE),
  },
  '9de22889': {
    'a hook awaits waits that have begun earlier': 3,
    'a wait without a catch is open during a slow hook': 'closed',
    'with drainBeforeHooks: false, a hook awaits a job that is due soon': 'finished',
    'another worker recovers that job': 'finished',
    'with work: false, a hook awaits a job under a rate limit': 'finished',
    'with drainBeforeHooks: false, a hook awaits a job whose worker restarts': 'finished',
    'with work: false, a hook awaits a job whose queue is paused for a while': 'finished',
    'an active job awaits a job whose worker restarts': 'finished',
  },
};
const ONLY_TODAY = {
  'with drainAwaitedJobs: false, a hook does not wait for a later worker': 'rejected',
  ...rejectedWith('work: false', [FLOW]),
  ...rejectedWith('drainBeforeHooks: false', [...IMPOSSIBLE, FLOW]),
};
/**
 * A wait that nothing awaits looks like one that a hook will await. A job's wait looks like a request's. A job that
 * never runs looks like one whose worker comes back.
 */
const ACTIVE_ONLY = { jobs: { drainAwaitedJobs: false } };

const newDirectory = temporaryDirectories();
const run = nodeProcesses();

async function expectResults(expected: object, root: string, activeOnly = {}): Promise<void> {
  const names = Object.keys(expected);
  const env = { SETTINGS: JSON.stringify({ root, names, activeOnly }) };
  const program = run(PROGRAM, { cwd: await newDirectory(), env });
  const results = {};
  for (const name of names) results[name] = JSON.parse((await program.printed(new RegExp(`${name}: (.*)\n`)))[1]);
  expect(results).toEqual(expected);
  expect(await program.ended()).toMatchObject({ code: 0 });
}

describe('applications that wait for jobs when they shut down', () => {
  it.each(Object.entries(RESULTS))('work on release %s', async (commit, expected) => {
    await expectResults(expected, (await releasedSource(commit)).root);
  });

  it('work today', () =>
    expectResults(Object.assign({}, ...Object.values(RESULTS), ONLY_TODAY), resolve('dist'), ACTIVE_ONLY));
});
