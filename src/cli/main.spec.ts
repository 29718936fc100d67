import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { LAST, createDataDirectory, idx, TOPIC } from '../../test/support/damaged-directory.js';
import { fileEngine } from '../../test/support/file-engine.js';
import { temporaryDirectories } from '../../test/support/temporary-directory.js';

const MAIN = join(import.meta.dirname, '../../dist/cli/main.js');
const newDirectory = temporaryDirectories();

interface Exit {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs the built program. */
function run(...args: string[]): Promise<Exit> {
  return runIn(process.execPath, [MAIN, ...args]);
}

function runIn(command: string, args: readonly string[]): Promise<Exit> {
  if (!existsSync(MAIN)) throw new Error(`${MAIN} is missing: run "npm run build" first`);
  return new Promise((resolve) => {
    execFile(command, args, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : Number(error.code), stdout, stderr }),
    );
  });
}

describe('the mmmq executable', () => {
  it('exits with 0, 1 and 2, supports --json, and runs the repair that a failed startup suggests', async () => {
    const rootDir = join(await newDirectory(), 'data');
    await createDataDirectory(rootDir);
    expect(await run('verify', rootDir)).toMatchObject({ code: 0, stderr: '' });
    await rm(join(rootDir, idx(LAST)));

    const refusal = await fileEngine(rootDir)
      .engine.open()
      .then(
        () => '',
        (error: Error) => error.message,
      );
    const [, command = ''] = /"npx mmmq (repair [^"]+)"/.exec(refusal) ?? [];
    expect(command).toBe(`repair ${rootDir}`);

    const verified = await run('verify', rootDir, '--json');
    expect(verified).toMatchObject({ code: 1, stderr: '' });
    expect(JSON.parse(verified.stdout)).toMatchObject({ topics: [{ topic: TOPIC }] });
    expect(await run(...command.split(' '))).toMatchObject({ code: 1 });
    expect(await run(...command.split(' '), '--write')).toMatchObject({ code: 0, stderr: '' });
    expect(await run('verify', rootDir)).toMatchObject({ code: 0 });
    const { engine } = fileEngine(rootDir);
    expect((await engine.open()).map(({ nextOffset: count }) => count)).toEqual([5]);

    const inUse = await run('dump', rootDir, TOPIC);
    expect(inUse).toMatchObject({ code: 2, stdout: '' });
    expect(inUse.stderr).toContain(
      `data directory ${rootDir} is in use by a broker (process ${process.pid}) or another offline tool`,
    );
    await engine.close();
    expect(await run('--help')).toMatchObject({ code: 0, stdout: expect.stringMatching(/verify[^]*repair[^]*dump/) });
  });

  it('exits with 0 when the reader closes the output early', async () => {
    const rootDir = await newDirectory();
    const { engine } = fileEngine(rootDir);
    await engine.open();
    const topic = await engine.create(TOPIC);
    await topic.append(Array.from({ length: 5000 }, () => Buffer.from(`{"m":"${'x'.repeat(500)}"}`)));
    await engine.close();
    const program = spawn(process.execPath, [MAIN, 'dump', rootDir, TOPIC], { stdio: ['ignore', 'pipe', 'pipe'] });
    let errors = '';
    program.stderr.on('data', (chunk) => (errors += String(chunk)));
    await once(program.stdout, 'data');
    program.stdout.destroy();
    expect(await once(program, 'close')).toEqual([0, null]);
    expect(errors).toBe('');
  });
});

/** On Linux, every write to /dev/full fails with ENOSPC. */
const describeWithFullDevice = existsSync('/dev/full') ? describe : describe.skip;

describeWithFullDevice('the mmmq executable with its output on a full disk', () => {
  it('fails and reports that the output is incomplete', async () => {
    const rootDir = join(await newDirectory(), 'data');
    await createDataDirectory(rootDir);
    const command = `"$0" "$1" verify "$2" > /dev/full`;
    const { code, stderr } = await runIn('sh', ['-c', command, process.execPath, MAIN, rootDir]);
    expect([code, stderr]).toEqual([
      2,
      expect.stringMatching(/^mmmq: cannot write the output, so it is incomplete: ENOSPC/),
    ]);
  });
});
