import { join, resolve } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { releasedSource } from '../queues/support/released-source.js';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const PROGRAM = join(import.meta.dirname, 'cron-shutdown.program.mjs');

/** The steps of the programs, by the release that they stand for. */
const RESULTS = {
  f633f18a: {
    'onModuleDestroy ends the run': ['start', 'hook', 'end'],
    'beforeApplicationShutdown ends the run': ['start', 'hook', 'end'],
  },
  '9de22889': { 'a long run needs what a hook closes': ['start', 'end', 'hook'] },
};
const AS_RELEASED = { waitForCompletion: true };

const newDirectory = temporaryDirectories();
const run = nodeProcesses();

/** @param endedByHook the decorator's options for a run that a hook ends */
async function start(results: object, root: string, endedByHook: object): Promise<NodeProcess> {
  const settings = { root, names: Object.keys(results), endedByHook };
  return run(PROGRAM, { cwd: await newDirectory(), env: { SETTINGS: JSON.stringify(settings) } });
}

async function expectResults(expected: object, root: string, endedByHook: object): Promise<void> {
  const program = await start(expected, root, endedByHook);
  const results = {};
  for (const name of Object.keys(expected))
    results[name] = JSON.parse((await program.printed(new RegExp(`${name}: (.*)\n`)))[1]);
  expect(results).toEqual(expected);
  expect(await program.ended()).toMatchObject({ code: 0 });
}

describe('applications that close during a cron run', () => {
  it.each(Object.entries(RESULTS))('work on release %s', async (commit, expected) =>
    expectResults(expected, (await releasedSource(commit)).root, AS_RELEASED),
  );

  // A hook that ends a run cannot be told from one that closes the run's pool. So the first kind must drop the option.
  it('work today', () => expectResults(Object.assign({}, ...Object.values(RESULTS)), resolve('dist'), {}));

  it('log which option to remove if the run waits for a hook', async () => {
    const program = await start(RESULTS.f633f18a, resolve('dist'), AS_RELEASED);
    await program.printed(/still waits for the run of import.*remove waitForCompletion/);
  });
});
