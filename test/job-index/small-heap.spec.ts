import { resolve } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { smallHeaps } from '../queues/support/small-heap.js';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';

const SEED = Number(process.env['MMMQ_CRASH_SEED'] ?? 1);
const HEAP_MB = 80;
const DEPLOYS = 5;
const LIMIT_MS = 900_000;
const newDirectory = temporaryDirectories();
const { start, finish } = smallHeaps();
const run = nodeProcesses();

function storedBy(output: string): { jobs: number; bytes: number } {
  const lines = [...output.matchAll(/^stored (\d+) (\d+)\n/gm)];
  const sum = (field: number): number => lines.reduce((total, line) => total + Number(line[field]), 0);
  return { jobs: sum(1), bytes: sum(2) };
}

describe('a process with a small heap', () => {
  it(
    'stores ten times its heap in mixed work, through kills, and can verify that',
    async () => {
      const dir = await newDirectory();
      let jobs = 0;
      for (let deploy = 0; deploy < DEPLOYS; deploy += 1) {
        const program = start(HEAP_MB, 'mixed', dir, String(SEED * 100 + deploy));
        let hasEnded = false;
        void program.ended().then(() => (hasEnded = true));
        await until(() => hasEnded || storedBy(program.output).bytes >= (10 * HEAP_MB * 2 ** 20) / DEPLOYS, LIMIT_MS);
        const end = await program.end('SIGKILL');
        const problems = program.errors.split('\n').filter((line) => line !== '' && !line.includes('recovery of'));
        expect([end.signal, problems]).toEqual(['SIGKILL', []]);
        jobs += storedBy(program.output).jobs;
      }

      const census = JSON.parse((await finish(HEAP_MB, 'census', dir)).output);
      // A kill may come between an add and its line.
      expect(census.jobs - jobs).toBeGreaterThanOrEqual(0);
      expect(census.jobs - jobs).toBeLessThanOrEqual(DEPLOYS * 106);
      expect(census).toMatchObject({ failed: 0, first: true });

      const nodeArguments = [`--max-old-space-size=${HEAP_MB}`, '--max-semi-space-size=4'];
      const verify = run(resolve('dist/cli/main.js'), { cwd: dir, arguments: ['verify', dir], nodeArguments });
      expect([await verify.ended(), verify.errors]).toEqual([{ code: 0, signal: null }, '']);
      expect(Number(/(\d+) jobs in/.exec(verify.output.replaceAll(',', ''))?.[1])).toBeGreaterThanOrEqual(census.jobs);
    },
    LIMIT_MS,
  );
});
