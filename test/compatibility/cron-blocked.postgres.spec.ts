import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from '@jest/globals';
import { releasedSource } from '../queues/support/released-source.js';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { untilTrue } from '../support/until.js';

const PROGRAM = join(import.meta.dirname, 'cron-blocked.program.mjs');

interface Step {
  readonly step: 'runs' | 'blocks' | 'ends';
  readonly pid: number;
  readonly dueAt?: string;
}

const newDirectory = temporaryDirectories();
const run = nodeProcesses();

/** Starts two workers, and resolves when one of them is blocked in a run. */
async function blockOneOfTwo(root: string, options: object) {
  const cwd = await newDirectory();
  writeFileSync(join(cwd, 'steps'), '');
  const workers: NodeProcess[] = [];
  while (workers.length < 2) {
    const worker = run(PROGRAM, { cwd, env: { SETTINGS: JSON.stringify({ root, options }) } });
    await worker.printed(/the worker is ready/);
    workers.push(worker);
  }
  /** From the start of the blocked run. */
  const steps = (): Step[] => {
    const lines = readFileSync(join(cwd, 'steps'), 'utf8').split('\n').slice(0, -1);
    const all = lines.map((line) => JSON.parse(line) as Step);
    const index = all.findIndex(({ step }) => step === 'blocks');
    return index < 0 ? [] : all.slice(index);
  };
  writeFileSync(join(cwd, 'block'), '');
  await untilTrue(() => steps().length > 0);
  const other = workers.find(({ pid }) => pid !== steps()[0].pid);
  return { other, steps, unblock: () => rmSync(join(cwd, 'blocked')) };
}

async function expectTakeover(root: string, options: object): Promise<void> {
  const { other, steps, unblock } = await blockOneOfTwo(root, options);
  await untilTrue(() => steps().length >= 3);
  expect(steps().slice(1, 3)).toMatchObject([1, 2].map(() => ({ step: 'runs', pid: other.pid })));
  // The method goes on if the process recovers after all.
  unblock();
  await untilTrue(() =>
    steps()
      .slice(0, -2)
      .some(({ step }) => step === 'ends'),
  );
}

/** @param waiting what the other worker logs once it has the method's topic */
async function expectOneRun(root: string, waiting: RegExp): Promise<void> {
  const { other, steps, unblock } = await blockOneOfTwo(root, {});
  await other.printed(waiting);
  unblock();
  await untilTrue(() => steps().length >= 3);
  const [blocked, ended, next] = steps();
  expect(ended).toEqual({ ...blocked, step: 'ends' });
  expect(next.dueAt).not.toBe(blocked.dueAt);
}

// Each pair waits for a lease of ten seconds, so they run side by side.
it('a worker takes over a blocked cron run as on 0.6.0, or leaves it to end as on 0.7.0', async () => {
  const [takesOver, waits] = [await releasedSource('f633f18a'), await releasedSource('9de22889')];
  const results = await Promise.allSettled([
    expectTakeover(takesOver.root, {}),
    expectOneRun(waits.root, /the next run of report waits: it has been running/),
    // A hang cannot be told from a long computation. So the program of 0.6.0 needs this option.
    expectTakeover(resolve('dist'), { handlers: { takeOverBlockedRuns: true } }),
    expectOneRun(resolve('dist'), /the next run of report waits: .*does not respond.*handlers\.takeOverBlockedRuns/),
  ]);
  expect(results).toEqual(results.map(() => ({ status: 'fulfilled' })));
});
