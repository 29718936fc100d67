import { pathToFileURL } from 'node:url';
import { describe, expect, it } from '@jest/globals';
import { releasedSource } from '../../queues/support/released-source.js';
import { oneInGate } from '../../support/sweep-budget.js';
import { programRunner } from './run-program.js';

/** What the application sees, its committed rows, and the stored events and jobs. A long list is its length. */
type Results = Record<string, [seen: unknown, rows: string[] | number, stored: string[] | number]>;

const REFUSED = 'MMMQ_INVALID_VALUE';
const READ_ONLY = 'cannot add jobs in this transaction: it is read-only';

const RELEASED: Results = {
  'rolls back its own savepoint around calls': ['resolved', [], ['kept']],
  'changes its role and becomes read-only after its calls': ['resolved', [], ['event', 'job']],
  'falls back after a call in a read-only transaction': [[REFUSED, READ_ONLY], [], ['fallback']],
  'rolls back its own savepoint around a failed write': ['resolved', ['order'], []],
  'commits by itself, and then throws': ['declined', [], ['event', 'job']],
  'falls back after a call that follows a rollback': [REFUSED, [], ['fallback']],
  'wraps the error of a call that has lost a conflict': ['RangeError', [], []],
  'wraps the error of a statement after such a call': ['RangeError', [], []],
  'throws its own error after such a call': ['declined', [], []],
  'throws its own error after an inner block has reported the conflict of two calls': [
    ['declined', 'declined'],
    [],
    [],
  ],
  'gets the error of its own call': [true, [], []],
};

const RELEASED_ON_TYPEORM: Results = {
  'rolls back its own savepoint around a failed write in a commit hook': ['resolved', ['order'], []],
  'catches a call whose statements a query hook forbids': ['resolved', ['order'], []],
  'gets the unhandled rejection of a call that times out in a hook, if the commit succeeds': [
    ['resolved', 'Query read timeout'],
    ['order'],
    [],
  ],
  'calls during a slow commit hook of a read-only transaction': ['resolved', [], ['job']],
  'catches a call that has waited for a slow stream in a read-only transaction': [REFUSED, [], []],
  'calls during a commit that is slow, and succeeds or fails': [
    [
      ['resolved', 'resolved'],
      ['22012', REFUSED],
    ],
    [],
    ['committed'],
  ],
  'listens on a connection that withoutTransaction has opened, and rolls back': ['declined', [], ['job']],
  'listens on a connection that a released savepoint has opened': ['resolved', [], ['job']],
};

const ROLLBACK = 'methods that nobody awaits meet a rollback';
const ALL_PLACED = [[], 100, 100];

const CORRECTED: Results = {
  'orders that end with a caught add': ALL_PLACED,
  'orders that end with an add': ALL_PLACED,
  'orders that end with an emit': ALL_PLACED,
  'a caught call loses a deadlock': ['conflict', [], []],
  'a caught call lacks a permission': [[true, true], [], []],
  'a caught call follows a write in a transaction that is now read-only': [REFUSED, ['order'], []],
  'a statement follows two calls that have lost a conflict': ['conflict', [], []],
  [ROLLBACK]: ['duplicate', [], []],
  'a method that nobody awaits loses a conflict, and cleans up after the rollback': ['conflict', [], []],
  'a call that nobody handles fails in a savepoint of the application': [REFUSED, [], []],
  'a transaction that nobody awaits fails with the error of a call': [['conflict', 'conflict', 'not placed'], [], []],
  'a shared task queue has started in a transaction that rolls back': [
    [[REFUSED, REFUSED, 'resolved'], 1],
    [],
    ['kept'],
  ],
  'an event follows the commit of an inner transaction, and the outer one rolls back': [
    [0, 1],
    ['plain', 'with the remedy'],
    ['with the remedy'],
  ],
  'a missing row is caught after a call': [
    'resolved',
    ['first', 'second'],
    ['first event', 'first job', 'second event', 'second job'],
  ],
};

const CORRECTED_ON_TYPEORM: Results = {
  'another request streams on a connection that a rolled back transaction has opened': [['resolved'], [], 20],
  'another request listens on such a connection': ['resolved', [], ['job']],
  'a request waits for a connection that a rolled back transaction discards': ['resolved', [], ['job']],
  'a loop over a stream awaits an add for each row': ['resolved', [], 300],
  'such a loop is in a savepoint that rolls back': ['resolved', [], ['kept']],
  'such a loop is in a commit hook': ['resolved', [], 300],
  'such a loop has withTransaction for each row': ['resolved', [], 300],
  'the write of a held call fails': [['MMMQ_NOT_STORED', 'conflict'], [], []],
  'another branch fails beside such a loop': ['declined', [], []],
  'a commit hook awaits work that a subscriber has started': [
    ['resolved', 'resolved'],
    ['after', 'before'],
    ['after first', 'after second', 'before first', 'before second'],
  ],
  'a savepoint of that hook undoes the call of such work': [true, [], []],
  'a query hook hides the errors of the server': ['declined', [], []],
  'a rollback hook awaits such work after a failed commit': [['conflict', REFUSED], [], []],
  'a commit hook catches a call that has lost a conflict': [['conflict', false], [], []],
  'the write of a commit hook fails when COMMIT is on its way': ['conflict', [], []],
  'the pool closes the connection under a call that the commit has overtaken': ['resolved', [], ['job']],
  'the pool closes it under calls that a failed commit has overtaken': [[true, true], [], []],
  'the connection breaks under such calls': [[true, true], [], []],
  'it breaks while a further hook runs': [[true, true], [], []],
  'a runner serves further transactions after a call in a commit hook has failed': [
    [REFUSED, 'resolved'],
    ['second'],
    [],
  ],
  'a savepoint follows a call that has lost a conflict': ['conflict', [], []],
  'the same under withTransaction, inside another that catches its error': ['conflict', [], []],
};

const ON_PRISMA = { ...RELEASED, ...CORRECTED };
const ON_TYPEORM = { ...ON_PRISMA, ...RELEASED_ON_TYPEORM, ...CORRECTED_ON_TYPEORM };
/** A tracked adapter does not follow a query runner, and TypeORM 0.3 cannot use one again after a failed commit. */
const WITHOUT_RUNNER = Object.fromEntries(Object.entries(ON_TYPEORM).filter(([name]) => !name.startsWith('a runner')));

const run = programRunner();

/** Runs the cases, and then an unhandled rejection of the application's own. */
async function runCases(setup: string, names: string[], options?: Parameters<typeof run>[2]) {
  const { end, output, errors } = await run('cases.program.ts', ['--setup', setup, '--reject', ...names], options);
  const lines = output.trimEnd().split('\n');
  const results = lines.filter((line) => line.startsWith('[')).map((line) => JSON.parse(line));
  return {
    end,
    results: Object.fromEntries(results.map(([name, ...result]) => [name, result])),
    otherLines: lines.filter((line) => /^\w/.test(line)),
    errors,
  };
}

async function expectResults(setup: string, expected: Results, options?: Parameters<typeof run>[2]): Promise<void> {
  const { end, results, errors } = await runCases(setup, Object.keys(expected), options);
  expect({ results, errors, end }).toEqual({
    results: expected,
    errors: expect.stringContaining('Error: an unrelated failure'),
    end: 1,
  });
}

describe('a tracked transaction keeps what the application did', () => {
  it.each([
    ['TypeORM 1', 'TypeORM', '', ON_TYPEORM],
    ['TypeORM 0.3', 'TypeORM', 'oldest', WITHOUT_RUNNER],
    ['Prisma 7', 'Prisma', '', ON_PRISMA],
    ['Prisma 6', 'Prisma', 'oldest', ON_PRISMA],
    ['typeorm-transactional', 'typeorm-transactional', '', ON_TYPEORM],
    ...oneInGate([
      ['nestjs-cls on TypeORM', 'nestjs-cls on TypeORM', '', WITHOUT_RUNNER],
      ['nestjs-cls on Prisma', 'nestjs-cls on Prisma', '', ON_PRISMA],
    ]),
  ])('on %s', (_title, setup, libraries, expected) => expectResults(setup, expected, { libraries }));

  it.each([
    ['TypeORM', { ...RELEASED, ...RELEASED_ON_TYPEORM }],
    ['Prisma', RELEASED],
  ])('as release 9de22889 did in these cases, on %s', async (setup, expected) =>
    expectResults(setup, expected, { root: (await releasedSource('9de22889')).root }),
  );
});

describe('the rejections of calls that a rollback has discarded', () => {
  it("do not reach Sentry's handler, which gets every other", async () => {
    const nodeArguments = ['--import', pathToFileURL(`${import.meta.dirname}/sentry.mjs`).href];
    expect(await runCases('TypeORM', [ROLLBACK], { nodeArguments })).toMatchObject({
      results: { [ROLLBACK]: CORRECTED[ROLLBACK] },
      otherLines: ['Sentry: an unrelated failure'],
      end: 0,
    });
  });

  it('end the process with --unhandled-rejections=strict, as every other does', async () => {
    const { end, results, errors } = await runCases('TypeORM', [ROLLBACK], {
      nodeArguments: ['--unhandled-rejections=strict'],
    });
    expect({ end, results }).toEqual({ end: 1, results: {} });
    expect(errors).toMatch(/MMMQ_INVALID_VALUE/);
  });
});
