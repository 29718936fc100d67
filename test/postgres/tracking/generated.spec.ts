import { expect, it } from '@jest/globals';
import { oneInGate, SWEEP_SEED, sweepLimitMs } from '../../support/sweep-budget.js';
import { TRANSACTION_LIBRARIES } from '../transaction-libraries.js';
import { generatePrograms, parseProgram, shrink, textOf } from './programs.js';
import { programRunner } from './run-program.js';

const COUNT = Number(process.env['MMMQ_TRACKING_PROGRAMS'] ?? 300);
const GATE_MS = 15_000;
const TIMEOUT_MS = 300_000 + 1_000 * COUNT;

const VARIANTS = [
  ['nestjs-cls on TypeORM', ''],
  ['nestjs-cls on Prisma', ''],
  ['typeorm-transactional', ''],
  ['TypeORM', 'oldest'],
  ['Prisma', 'oldest'],
];
const EXPLICIT = Object.keys(TRANSACTION_LIBRARIES).map((name) => [`withTransaction on ${name}`, '']);

const run = programRunner();

it.each([['TypeORM', ''], ['Prisma', ''], ...oneInGate(VARIANTS), ...oneInGate(EXPLICIT)])(
  `generated programs see the same with and without mmmq: %s %s (seed ${SWEEP_SEED})`,
  async (setup, libraries) => {
    const words = ['--setup', setup, '--seed', SWEEP_SEED, '--count', COUNT, '--limit-ms', sweepLimitMs(GATE_MS)];
    const { end, output, errors } = await run('generated.program.ts', words.map(String), {
      libraries,
      timeoutMs: TIMEOUT_MS,
    });
    const { passed, failures, skipped } = output === '' ? { failures: errors } : JSON.parse(output);
    expect({ failures, end }).toEqual({ failures: [], end: 0 });
    // A mistake in the interpreter must not skip the programs instead of failing them.
    expect(passed).toBeGreaterThan(Object.values(skipped).reduce((sum, count) => sum + count, 0));
  },
  2 * TIMEOUT_MS,
);

it('lets no statement of a transaction that has lost a conflict run in the next one', async () => {
  const lost = 'try(serializable(conflict, all(seq(sleep, sleep, sleep, sleep, sleep, insert), add)))';
  const programs = Array.from({ length: 10 }, () => `seq(${lost}, transaction(emitAsync, sleep, sleep, sleep))`);
  const { output } = await run('generated.program.ts', ['--setup', 'withTransaction on pg', ...programs]);
  expect(JSON.parse(output)).toEqual({ passed: 10, failed: 0, skipped: {}, failures: [] });
}, 180_000);

it.each(EXPLICIT)(
  'keeps nested transactions and savepoints apart: %s',
  async (setup) => {
    const programs = [
      'transaction(serializable(conflict, all(add, produce)))',
      'transaction(try(savepoint(emitAsync, savepoint(dup))))',
      'transaction(try(rawSavepoint(emitAsync, rawSavepoint(dup))))',
    ];
    const { output } = await run('generated.program.ts', ['--setup', setup, ...programs]);
    expect(JSON.parse(output)).toEqual({ passed: 3, failed: 0, skipped: {}, failures: [] });
  },
  180_000,
);

it('prints a program as a line from which it can be run again', () => {
  const programs = generatePrograms(SWEEP_SEED, []);
  for (let count = 0; count < 100; count += 1) {
    const { value: program } = programs.next();
    expect(parseProgram(textOf(program))).toEqual(program);
  }
});

it('shrinks a program to the steps that make it fail', async () => {
  const program = parseProgram('try(serializable(insert, conflict, savepoint(read, try(sleep, add)), emit))');
  const fails = async (smaller) => /serializable\(.*conflict.*try\(.*add/.test(textOf(smaller));
  expect(textOf(await shrink(program, fails))).toBe('try(serializable(conflict, try(add)))');
});
