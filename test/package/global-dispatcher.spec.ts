import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from '@jest/globals';
import { build } from 'esbuild';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const PROGRAM = join(import.meta.dirname, 'global-dispatcher.program.cjs');

const newDirectory = temporaryDirectories();
const run = nodeProcesses();

// An ES module that imports `node:http` makes Node set the global dispatcher, which would hide a change.
describe('an application in a CommonJS bundle', () => {
  let code: string;

  beforeAll(async () => {
    const bundled = await build({ entryPoints: [PROGRAM], bundle: true, platform: 'node', write: false });
    code = bundled.outputFiles[0].text;
  });

  async function outcomeOf(steps: string[]) {
    const cwd = await newDirectory();
    await writeFile(join(cwd, 'main.cjs'), code);
    const program = run(join(cwd, 'main.cjs'), { cwd, arguments: steps });
    return { ...(await program.ended()), output: program.output, errors: program.errors };
  }

  it.each([
    'mmmq',
    'mmmq fetch',
    'fetch mmmq fetch',
    ...[6, 7, 8].flatMap((version) => [
      `mmmq compose:${version}`,
      `set:${version} mmmq compose:${version}`,
      `set:${version} mmmq fetch`,
    ]),
  ])('has the same global dispatcher and responses without mmmq: %s', async (text) => {
    const steps = text.split(' ');
    const alone = await outcomeOf(steps.filter((step) => step !== 'mmmq'));
    expect(alone).toMatchObject({ code: 0, errors: '' });
    expect(await outcomeOf(steps)).toEqual(alone);
  });
});
