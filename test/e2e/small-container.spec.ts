import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it, jest } from '@jest/globals';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';

/** The smallest budgets: 32 MiB for jobs. */
const containerMb = 128;
const root = mkdtempSync(join(tmpdir(), 'mmmq-test-'));
const start = nodeProcesses();
afterAll(() => rmSync(root, { recursive: true }));
jest.setTimeout(300_000);

const program = (options: object) =>
  start(resolve('test/e2e/small-container.program.mjs'), { cwd: process.cwd(), arguments: [JSON.stringify(options)] });
const outputOf = (started: NodeProcess) => started.ended().then(() => started.output);

async function expectToRunAndEmpty(dir: string): Promise<string> {
  const owner = program({ containerMb, dir, action: 'serve' });
  await owner.printed(/^serving$/m);
  expect(await outputOf(program({ containerMb, dir, action: 'empty' }))).toBe('waiting: 1\n');
  await owner.end();
  return owner.errors;
}

describe('in a small container', () => {
  it('adds are refused within the budget, and the next process runs and removes the jobs', async () => {
    const dir = join(root, 'filled');
    const output = await outputOf(program({ containerMb, dir, action: 'fill', maxJobs: 100_000 }));
    expect(output).toMatch(/MMMQ_QUEUE_LIMIT: .* 32 MB that the container/);
    expect(await expectToRunAndEmpty(dir)).not.toContain('thread');
  });

  it('a store that was filled with a larger budget opens, runs its jobs and is emptied', async () => {
    const dir = join(root, 'overfilled');
    expect(await outputOf(program({ dir, action: 'fill', maxJobs: 35_000 }))).toBe('waiting: 35000\n');
    const warnings = await expectToRunAndEmpty(dir);
    expect(warnings).toContain('adds are refused');
    // A thread has only the budget, so the store stays in the main thread instead of exhausting it.
    expect(warnings).toContain('they exceed their memory budget');
    expect(warnings).not.toContain('has failed');
  });

  it('the broker starts with a batch limit above its lowered default for pending publishes', async () => {
    const broker = start(resolve('dist/cli/main.js'), {
      cwd: root,
      arguments: ['start', '--port', '0'],
      nodeArguments: ['--import', `data:text/javascript,process.constrainedMemory = () => ${containerMb} * 2 ** 20`],
      env: { MMMQ_BROKER_BATCH_MAX_BYTES: '64MiB' },
    });
    await broker.printed(/mmmq is ready/);
    expect(await broker.end()).toMatchObject({ code: 0 });
  });
});
