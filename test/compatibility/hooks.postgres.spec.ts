import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { releasedSource } from '../queues/support/released-source.js';
import { nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const PROGRAM = join(import.meta.dirname, 'hooks.program.mjs');

/** The results of the programs, by the release that they stand for. */
const RESULTS = {
  '0ac95589': {
    'an instrument wraps the emitter': 1,
    "requests await the jobs of another application's worker": [200, 200],
    'requests await the jobs of an own worker': [200, 200, 200, 200, 200],
    'an active job awaits a job of another queue': { completed: 1, failed: 0, waiting: 0 },
    'a hook polls until its queue is empty': { completed: 4, failed: 1, waiting: 0 },
    'a hook tells a long job to return': { completed: 1, failed: 0, waiting: 0 },
    'an imported module loads the password': 0,
    'a global module replaces a wrong password': 0,
  },
  f633f18a: {
    'the first hook publishes, with a password function': 1,
    'every hook publishes': [0, 1, 2, 3, 4],
    'a startup hook waits for the effect of a job': true,
    'a hook closes the pool and logs the backlog': { completed: 1, failed: 0, waiting: 19 },
    'a job outlasts shutdownTimeoutMs': { completed: 0, failed: 0, waiting: 1 },
    'a hook resumes its worker': { completed: 3, failed: 0, waiting: 0 },
    'a request awaits a job that has no worker': [500],
  },
};
/** A hook that ends a job cannot be told from one that closes the job's pool. So that one program needs this option. */
const HOOKS_FIRST = { jobs: { drainBeforeHooks: false } };

const newDirectory = temporaryDirectories();
const run = nodeProcesses();
let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(() => server.stop());

async function expectResults(expected: object, root: string, hooksFirst = {}): Promise<void> {
  const names = Object.keys(expected);
  const settings = { root, names, hooksFirst, database: await server.createDatabase() };
  const program = run(PROGRAM, { cwd: await newDirectory(), env: { SETTINGS: JSON.stringify(settings) } });
  const results = {};
  for (const name of names) results[name] = JSON.parse((await program.printed(new RegExp(`${name}: (.*)\n`)))[1]);
  expect(results).toEqual(expected);
  expect(await program.ended()).toMatchObject({ code: 0 });
}

describe('applications with hooks and requests in flight', () => {
  it.each(Object.entries(RESULTS))('work on release %s', async (commit, expected) => {
    await expectResults(expected, (await releasedSource(commit)).root);
  });

  it('work today', () => expectResults(Object.assign({}, ...Object.values(RESULTS)), resolve('dist'), HOOKS_FIRST));
});
