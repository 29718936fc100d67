import { execFileSync } from 'node:child_process';
import { rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import { below, seededRandom, shuffled } from '../crash/seeded-random.js';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { smallDisks } from '../support/small-disk.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';

const SEED = Number(process.env['MMMQ_CRASH_SEED'] ?? 1);
const MIB = 2 ** 20;
const DISK_BYTES = 44 * MIB;
const LIMIT_MS = 900_000;
const REMOVALS = ['clean', 'drain', 'remove', 'removeUnprocessedChildren', 'clearLogs', 'obliterate'];
/** What a store may say about kills, a full disk and its index. */
const EXPECTED_WARNING = /recovery of|is full|has free space again|rebuilding the index|no room for their index/;

// The hooks run in this order, so the processes end before the disk is unmounted and its directory removed.
const run = nodeProcesses();
let mounted: string | undefined;
afterEach(() => void (mounted && execFileSync('umount', [mounted])));
const newDirectory = temporaryDirectories();
const small = smallDisks();

('isMounted' in small && small.isMounted ? describe : describe.skip)(
  'a store with a small heap on a small disk',
  () => {
    it(
      `is filled with skewed jobs, emptied by each kind of removal through kills, and filled again (seed ${SEED})`,
      async () => {
        const random = seededRandom(SEED);
        const disk = await newDirectory();
        execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_BYTES}`, 'tmpfs', disk]);
        mounted = disk;
        const dir = join(disk, 'data');
        const freeBytes = (): number => statfsSync(disk).bavail * statfsSync(disk).bsize;
        const start = (scenario: string, killAfterMs = 0): NodeProcess =>
          run(resolve('test/job-index/emptying.program.mjs'), {
            cwd: process.cwd(),
            arguments: [scenario, dir, String(SEED), String(killAfterMs)],
            nodeArguments: ['--max-old-space-size=64', '--max-semi-space-size=4'],
          });
        const outputOf = async (scenario: string, killAfterMs = 0): Promise<string> => {
          const program = start(scenario, killAfterMs);
          const { code, signal } = await program.ended();
          const problems = program.errors.split('\n').filter((line) => line !== '' && !EXPECTED_WARNING.test(line));
          const hasEndedWell = code === 0 || (killAfterMs > 0 && signal === 'SIGKILL');
          expect({ scenario, hasEndedWell, problems }).toEqual({ scenario, hasEndedWell: true, problems: [] });
          return program.output;
        };

        const refusal = JSON.parse(await outputOf('fill'));
        expect(refusal).toEqual({ code: 'MMMQ_DISK_FULL', message: expect.stringMatching(/^the disk (?!.*heap)/) });
        // Another program takes the rest.
        writeFileSync(join(disk, 'filler'), Buffer.alloc(freeBytes()));

        const losesIndex = 1 + below(random, REMOVALS.length);
        // Workers go first, because they have the least of the reserve, and make rows grow.
        for (const [turn, scenario] of ['removeOnComplete', ...shuffled(REMOVALS, random)].entries()) {
          await outputOf(scenario, 1 + below(random, 300));
          if (turn === losesIndex) rmSync(join(dir, '.mmmq.jobs'), { recursive: true });
          expect([scenario, await outputOf(scenario)]).toEqual([scenario, '0\n']);
        }

        expect(JSON.parse(await outputOf('resume'))).toEqual({ completed: 10, failed: 0, lines: 0 });
        rmSync(join(disk, 'filler'));
        start('idle');
        // The reserve and the events of the queues remain.
        await until(() => freeBytes() > DISK_BYTES - 16 * MIB, LIMIT_MS);
      },
      LIMIT_MS,
    );
  },
);
