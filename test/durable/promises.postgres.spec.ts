import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { untilTrue } from '../support/until.js';

const PROGRAM = join(import.meta.dirname, 'shop.program.mjs');
const AWAITED = ['emitAsync', 'publish', 'publishAll', 'commit'];
const NOT_STORED = expect.stringMatching(/was not stored for Handlers.handle: args\[0].id is a function/);
const TIMEOUT_MS = 180_000;

const newDirectory = temporaryDirectories();
const start = nodeProcesses();
let postgres: PostgresServer;

beforeAll(async () => {
  postgres = await PostgresServer.start();
});
afterAll(() => postgres.stop());

const newDatabase = async () => ({ postgres: { url: await postgres.createDatabase(), leaseMs: 3000 } });
const shop = (options: object) => start(PROGRAM, { cwd: process.cwd(), arguments: [JSON.stringify(options)] });
const linesOf = ({ output }: NodeProcess, prefix: string) =>
  output.split('\n').flatMap((line) => (line.startsWith(prefix) ? line.slice(prefix.length) : []));

/** Runs a process with `work: false`, which kills itself at the moment at which its event should be safe. */
async function publish(store: unknown, way: string): Promise<NodeProcess> {
  const publisher = shop({ store, way });
  expect({ ...(await publisher.ended()), errors: publisher.errors }).toMatchObject({ signal: 'SIGKILL' });
  expect(linesOf(publisher, 'handled ')).toEqual([]);
  return publisher;
}

/** Starts two replicas, and kills the first while its handlers run. The second must handle exactly these events. */
async function expectSurvivors(store: unknown, published: string[]): Promise<void> {
  const first = shop({ store, way: 'first replica', work: true, hangs: true });
  await first.printed(/^handled first replica$/m);
  const second = shop({ store, way: 'second replica', work: true });
  await second.printed(/^ready$/m);
  await first.end('SIGKILL');
  const expected = new Set([...published, 'first replica', 'second replica']);
  const handled = () => new Set(linesOf(second, 'handled '));
  await untilTrue(() => handled().size >= expected.size).finally(async () => {
    await second.end();
    expect(handled()).toEqual(expected);
  });
}

describe('an event survives kill -9 of its publisher and of a replica', () => {
  it.each([
    ['a directory', newDirectory],
    ['PostgreSQL', newDatabase],
  ])(
    'on %s, after an await, one write or a shutdown',
    async (_name, newStore) => {
      const store = await newStore();
      await publish(store, 'one write');
      expect(linesOf(await publish(store, 'shutdown'), 'onError: ')).toEqual([NOT_STORED]);
      for (const way of AWAITED) {
        const publisher = await publish(store, way);
        expect(linesOf(publisher, 'rejected: ')).toEqual([NOT_STORED]);
        expect(linesOf(publisher, 'onError: ')).toEqual([NOT_STORED, NOT_STORED]);
      }
      await expectSurvivors(store, ['one write', 'shutdown', ...AWAITED]);
    },
    TIMEOUT_MS,
  );

  it(
    'if and only if its transaction has committed',
    async () => {
      const store = await newDatabase();
      const ways = ['trackTransactions', 'withTransaction'];
      for (const way of ways) {
        const publisher = await publish(store, way);
        expect(linesOf(publisher, 'rejected: ')).toEqual(['declined', NOT_STORED]);
        expect(publisher.output).not.toContain('is not tracked');
      }
      const { output } = await publish(store, 'untracked');
      expect(output.match(/is not tracked.*trackTransactions/g)).toHaveLength(1);
      await expectSurvivors(store, [
        ...ways.flatMap((way) => [way, `${way} with cqrs`]),
        'untracked',
        'untracked again',
      ]);
    },
    TIMEOUT_MS,
  );
});

describe('an event with a class that only the new release has', () => {
  it.each([
    ['a directory', newDirectory],
    ['PostgreSQL', newDatabase],
  ])(
    'waits for the end of a rolling deploy on %s',
    async (_name, newStore) => {
      const store = await newStore();
      const old = shop({ store, way: 'old release', work: true });
      await old.printed(/^handled old release$/m);
      const next = shop({ store, way: 'new class', work: true });
      await old.printed(/class Rushed/);
      await old.end();

      expect(linesOf(old, 'onError: ')).toEqual([]);
      await next.printed(/^handled new class$/m);
    },
    TIMEOUT_MS,
  );

  it(
    'becomes a dead letter after a rollback',
    async () => {
      const store = await newDirectory();
      const old = shop({ store, way: 'old release', work: true });
      const next = shop({ store, way: 'new class' });
      await old.printed(/class Rushed/);
      await next.end();
      await old.printed(/^onError: /m);

      expect(linesOf(old, 'onError: ')).toEqual([
        expect.stringContaining('class Rushed, which this handler does not have'),
      ]);
    },
    TIMEOUT_MS,
  );
});
