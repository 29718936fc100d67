import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from '@jest/globals';
import { build } from '../../scripts/steps.mjs';
import { ROOT, SETS } from './library-set.js';

const HANG_MS = 900_000;
const SPECS = [
  'test/postgres/transaction-races.spec.ts',
  'test/postgres/transaction-model.spec.ts',
  'test/postgres/tracked-transactions.spec.ts',
  'test/inbox/libraries.postgres.spec.ts',
  'test/postgres/safe-commits.spec.ts',
];
/** The tests that depend on the library. An adapter cannot tell the kinds of call apart, so one sweep is enough. */
const TESTS = [
  'a call through .* (of add |leaves|does the same|stores)',
  'concurrent requests through',
  'join its transaction of',
  'connected directly',
  'nor its duplicate with',
].join('|');
const LIBRARIES = {
  oldest: ['pg', 'TypeORM', 'Knex', 'Drizzle', 'MikroORM', 'Kysely', 'Sequelize', 'Prisma'],
  previous: ['MikroORM', 'Kysely', 'Drizzle'],
  middle: ['MikroORM', 'Kysely'],
  newest: ['Prisma 8'],
};

it.each(SETS)(
  'jobs, publishes, the outbox and the inbox work with the %s version of each library',
  async (set) => {
    build(`${set} libraries`);
    const jest = [
      '--experimental-vm-modules',
      join(ROOT, 'node_modules/jest/bin/jest.js'),
      '--runInBand',
      '--json',
      '--config',
      join(ROOT, 'jest.config.mjs'),
    ];
    const { stdout } = await promisify(execFile)(
      process.execPath,
      [...jest, '-t', TESTS, '--runTestsByPath', ...SPECS.map((spec) => join(ROOT, spec))],
      {
        // MikroORM 6 compares its version with the packages of this folder.
        cwd: join(import.meta.dirname, set),
        env: { ...process.env, MMMQ_TEST_LIBRARIES: set },
        maxBuffer: 64 << 20,
        timeout: HANG_MS,
      },
    );
    const passed = JSON.parse(stdout)
      .testResults.flatMap(({ assertionResults }) => assertionResults)
      .filter(({ status }) => status === 'passed')
      .map(({ ancestorTitles }) => ancestorTitles[0]);
    for (const name of LIBRARIES[set]) {
      expect(passed).toContain(`a call through ${name}`);
      expect(passed).toContain(`concurrent requests through ${name}`);
      expect(passed).toContain(`the inbox with ${name}, connected directly`);
    }
  },
  2 * HANG_MS,
);
