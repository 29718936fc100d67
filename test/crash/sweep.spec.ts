import { spawn, type ChildProcess } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { SWEEP_SEED, sweepLimitMs } from '../support/sweep-budget.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import type { PartOutcome } from './main.js';
import { MIN_IMAGES, PARTS, type PartName } from './parts.js';

/** Runs a sample of `npm run crash`, also in child processes. `MMMQ_CRASH_SEED` sets the seed. */
const SEED = String(SWEEP_SEED);
/** On two cores, all parts together then take about a minute, with their build. */
const PART_MS = sweepLimitMs(1_200);
const IS_LIMITED = Number.isFinite(PART_MS);
const LIMIT_MS = 1_800_000;
const ROOT_DIR = join(import.meta.dirname, '..', '..');
const WHAT: Readonly<Record<PartName, string>> = {
  crashes: 'a power cut or kill hits any step, including recovery',
  errors: 'any disk call fails and the broker recovers by itself',
  repair: 'a repair is interrupted or fails',
};

const newDirectory = temporaryDirectories();

describe('the crash sweep', () => {
  let outcomes: PartOutcome[] = [];
  let child: ChildProcess | undefined;

  /** Resolves with the process's output when it exits. */
  function runNode(...args: string[]): Promise<string> {
    const started = spawn(process.execPath, args, { cwd: ROOT_DIR, stdio: ['ignore', 'pipe', 'inherit'] });
    child = started;
    return new Promise((resolve, reject) => {
      let output = '';
      started.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
      started.on('error', reject);
      started.on('close', () => resolve(output));
    });
  }

  beforeAll(async () => {
    // Types are checked elsewhere.
    const compilerOutput = await runNode(
      'node_modules/typescript/bin/tsc',
      '--noCheck',
      '-p',
      'test/crash/tsconfig.json',
    );
    if (compilerOutput !== '') throw new Error(compilerOutput);
    const json = join(await newDirectory(), 'sweep.json');
    const extent = IS_LIMITED ? ['--bounded', '--part-ms', String(PART_MS)] : ['--bounded'];
    const output = await runNode('test/crash/dist/test/crash/main.js', ...extent, '--seed', SEED, '--json', json);
    process.stdout.write(output.slice(output.lastIndexOf('crash: ')));
    outcomes = JSON.parse(await readFile(json, 'utf8')) as PartOutcome[];
  }, LIMIT_MS);

  afterAll(() => {
    child?.kill();
  });

  it.each(PARTS.map((part) => ({ ...part, what: WHAT[part.part] })))(
    'every guarantee holds when $what: $workload',
    ({ workload, part }) => {
      const outcome = outcomes.find((candidate) => candidate.workload === workload && candidate.part === part);
      const selection = `--workload ${JSON.stringify(workload)} --part ${part}`;
      const extent = IS_LIMITED ? '--bounded --part-ms Infinity --bail' : '--bounded';
      const reproduce = `npm run crash -- ${extent} --seed ${SEED} ${selection}`;
      expect(
        outcome?.report.violations.slice(0, 5).map((violation) => `${violation}\n  to reproduce: ${reproduce}`),
      ).toEqual([]);
      expect(outcome?.isComplete).toBe(true);
      expect(outcome?.report.images).toBeGreaterThan(MIN_IMAGES);
      if (part === 'errors') expect(outcome?.report.errors).toBeGreaterThan(0);
      if (part !== 'repair' && !IS_LIMITED) expect(outcome?.report.errors).toBeGreaterThan(5);
    },
  );
});
