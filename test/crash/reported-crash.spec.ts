import { resolve } from 'node:path';
import { expect, it } from '@jest/globals';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const PROGRAM = resolve('test/crash/reported-crash.program.mjs');
const MAX_CRASHES = 2;

const newDirectory = temporaryDirectories();
const run = nodeProcesses();

it('gives onError a message that became a dead letter because its listener killed the process', async () => {
  const store = await newDirectory();
  const life = async (publishes: boolean) => {
    const SETTINGS = JSON.stringify({ store, maxCrashes: MAX_CRASHES, publishes });
    const program = run(PROGRAM, { cwd: '.', env: { SETTINGS } });
    return { ...(await program.ended()), output: program.output, errors: program.errors };
  };
  for (let crashes = 0; crashes < MAX_CRASHES; crashes += 1)
    expect(await life(crashes === 0)).toMatchObject({ signal: 'SIGKILL', output: '', errors: '' });

  const last = await life(false);
  expect(last).toMatchObject({ code: 0, errors: '' });
  expect(JSON.parse(last.output)).toMatchObject({
    message: expect.stringContaining('process ended'),
    failure: { kind: 'listener', listener: 'Images.resize', id: 'first', attempt: MAX_CRASHES, isLastAttempt: true },
  });
});
