import { setImmediate, setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { Test, type TestingModule } from '@nestjs/testing';
import { FlowProducer, Queue } from 'bullmq';
import { Client } from 'pg';
import {
  MessageListener,
  MMMQ_CONNECTION,
  MmmqModule,
  Producer,
  trackTransactions,
  withoutTransaction,
  withTransaction,
} from '../../src/index.js';
import { untilDelivered } from '../../src/application/testing/index.js';
import { type OutboxTransaction, requireForCommit } from '../../src/foundation/transactions/index.js';
import { array, boolean, constantFrom, integer, oneof, record, sample, SEED } from '../support/fast-check.js';
import { Gate } from '../support/gate.js';
import '../support/nestjs-cls.js';
import { PostgresServer } from '../support/postgres-server.js';
import { TRANSACTION_LIBRARIES, type TransactionLibrary } from './transaction-libraries.js';

const { Propagation, TransactionHost } = await import('@nestjs-cls/transactional');

const CONNECTIONS = 2;
const REQUESTS = 30;
const DECLINED = new Error('declined');

interface Call {
  readonly kind: 'produce' | 'add' | 'flow';
  /** `soon` races with what follows it. `late` begins after the request's transaction has ended. */
  readonly timing: 'awaited' | 'unawaited' | 'soon' | 'late';
  readonly route: 'joined' | 'withoutTransaction' | 'NotSupported';
  readonly delayMs: number;
  /** How many such calls begin together, and so share their statements. */
  readonly count: number;
}

/** A transaction or a savepoint. */
interface Block {
  readonly steps: readonly (Call | Block)[];
  readonly commits: boolean;
}

interface Request extends Block {
  readonly mode: 'client' | 'trackTransactions' | 'withTransaction' | 'untracked';
}

/** What a caller was told, and what the model expects. */
interface Told {
  readonly id: string;
  readonly outcome: Promise<unknown>;
  /** Whether its write survives, if the call resolves. */
  readonly isKept: boolean;
  /** Undefined if a race decides. */
  readonly resolves: boolean | undefined;
}

const anyCall = record({
  kind: constantFrom('produce', 'add', 'flow'),
  timing: constantFrom('awaited', 'unawaited', 'soon', 'late'),
  route: constantFrom('joined', 'joined', 'joined', 'joined', 'withoutTransaction', 'NotSupported'),
  delayMs: integer({ min: 0, max: 8 }),
  count: constantFrom(1, 1, 3),
});
const anySavepoint = record({ steps: array(anyCall, { minLength: 1, maxLength: 3 }), commits: boolean() });
const anyRequest = record({
  mode: constantFrom('trackTransactions', 'trackTransactions', 'withTransaction', 'untracked'),
  steps: array(oneof(anyCall, anyCall, anySavepoint), { minLength: 1, maxLength: 5 }),
  commits: constantFrom(true, true, false),
});

const received: string[] = [];
let server: PostgresServer;
let url: string;
let client: Client;
let app: TestingModule;
let queue: Queue;
let flows: FlowProducer;
let currentTransaction: () => OutboxTransaction | undefined;

class Listener {
  @MessageListener('order')
  onOrder(id: string): void {
    received.push(id);
  }
}

beforeAll(async () => {
  server = await PostgresServer.start();
  url = await server.createDatabase();
  client = new Client(url);
  await client.connect();
  await client.query('CREATE TABLE orders (id integer)');
  const module = MmmqModule.forRoot({ store: url, jobs: true, currentTransaction: () => currentTransaction() });
  app = await (await Test.createTestingModule({ imports: [module], providers: [Listener] }).compile()).init();
  queue = new Queue('mail', { connection: app.get(MMMQ_CONNECTION) });
  flows = new FlowProducer({ connection: app.get(MMMQ_CONNECTION) });
});
afterAll(async () => {
  await Promise.all([queue.close(), flows.close(), client.end()]);
  await app.close();
  await server.stop();
});

const STORE = {
  produce: (id: string) => app.get(Producer).produce('order', id),
  add: (id: string) => queue.add(id, {}),
  flow: (id: string) => flows.add({ name: id, queueName: 'mail' }),
};

function unlessDeclined(reason: unknown): void {
  if (reason !== DECLINED) throw reason;
}

/** The library behind `@nestjs-cls/transactional`, as its published adapters put it there. */
function hostOf(library: TransactionLibrary, isTracked: boolean) {
  const adapter = {
    optionsFactory: () => ({
      wrapWithTransaction: async (_options, work, setClient) =>
        library.transaction((handle) => (setClient(handle), work())),
      wrapWithNestedTransaction: async (_options, work, setClient, outer) =>
        library.savepoint(outer, (handle) => (setClient(handle), work())),
      getFallbackInstance: () => library.client,
    }),
  };
  return new TransactionHost((isTracked ? trackTransactions(adapter) : adapter).optionsFactory() as never);
}

/** False for Prisma 6, whose savepoints are plain statements. */
function hasNestedCallback(handle): boolean {
  return (handle.$transaction ?? handle.transaction) !== undefined;
}

/** Replaces what the manual rules out in this mode. */
function allowed(call: Call, mode: Request['mode']): Call {
  if (mode === 'trackTransactions') return call;
  const isTooLate = call.timing === 'soon' || (call.timing === 'late' && mode === 'untracked');
  const route = call.route === 'NotSupported' ? 'withoutTransaction' : call.route;
  if (mode === 'client') return { ...call, route };
  return { ...call, route, timing: isTooLate ? 'unawaited' : call.timing };
}

function mustResolve({ route, timing }: Call, mode: Request['mode'], commits: boolean): boolean | undefined {
  if (route !== 'joined' || timing === 'awaited') return true;
  if (timing === 'late') return (mode === 'trackTransactions' || mode === 'client') && commits;
  return mode !== 'untracked' && commits ? true : undefined;
}

async function runRequest(library: TransactionLibrary, request: Request, number: number): Promise<Told[]> {
  const { mode } = request;
  const host = hostOf(library, mode === 'trackTransactions');
  const ended = new Gate();
  const told: Told[] = [];
  const begun: Promise<unknown>[] = [];

  const makeCall = (call: Call, commits: boolean): Promise<unknown> => {
    const id = `${number}.${told.length} ${mode} ${call.timing} ${call.route} ${call.kind}`;
    const store = async () => {
      if (call.timing === 'late') await ended.opened;
      if (call.timing === 'late' || call.timing === 'soon')
        await (call.delayMs === 0 ? setImmediate() : setTimeout(call.delayMs));
      await STORE[call.kind](id);
    };
    const routes = {
      joined: store,
      withoutTransaction: () => withoutTransaction(store),
      NotSupported: () => host.withTransaction(Propagation.NotSupported, store),
    };
    const outcome = routes[call.route]().catch((error: unknown) => error);
    told.push({ id, outcome, isKept: commits || call.route !== 'joined', resolves: mustResolve(call, mode, commits) });
    if (call.timing === 'unawaited' || call.timing === 'soon') begun.push(outcome);
    return outcome;
  };

  const open = (outer: unknown, work: (handle: unknown) => Promise<void>): Promise<unknown> => {
    if (mode === 'trackTransactions' || mode === 'untracked')
      return host.withTransaction(Propagation.Nested, () => work(host.tx));
    const joined = (handle: unknown) => withTransaction(library.adapt(handle), () => work(handle));
    // A tracked client also meets callbacks that still use `withTransaction`.
    const isPlain = mode === 'client' && number % 3 !== 0 && (outer === undefined || hasNestedCallback(outer));
    const callback = isPlain ? work : joined;
    return outer === undefined ? library.transaction(callback) : library.savepoint(outer, callback);
  };

  const runBlock = (block: Block, outer?: unknown): Promise<unknown> =>
    open(outer, async (handle) => {
      if (outer === undefined) await library.run(handle, `INSERT INTO orders VALUES (${number})`);
      for (const step of block.steps) {
        if ('steps' in step) {
          // Only `trackTransactions` sees a savepoint before it opens.
          const isSeen = mode === 'trackTransactions' || (mode === 'client' && hasNestedCallback(handle));
          if (!isSeen) await Promise.all(begun);
          await runBlock(step, handle);
        } else {
          const call = () => makeCall(allowed(step, mode), request.commits && block.commits);
          const outcomes = Array.from({ length: step.count }, call);
          if (step.timing === 'awaited') await Promise.all(outcomes);
        }
      }
      if (!block.commits) throw DECLINED;
    }).catch(unlessDeclined);

  await runBlock(request);
  ended.open();
  return told;
}

async function expectAsTold(library: TransactionLibrary, requests: readonly Request[]): Promise<void> {
  received.length = 0;
  await Promise.all([queue.drain(), client.query('TRUNCATE orders')]);
  const told = (await Promise.all(requests.map((request, number) => runRequest(library, request, number)))).flat();

  const expected: string[] = [];
  for (const { id, outcome, isKept, resolves } of told) {
    const error = await outcome;
    if (resolves ?? error === undefined) expect({ id, error }).toEqual({ id, error: undefined });
    else expect(`${id}: ${error}`).toMatch(/nothing was (stored|written)/);
    if (error === undefined && isKept) expected.push(id);
  }
  await untilDelivered(app, { timeoutMs: 60_000 });
  const jobs = await queue.getJobs();
  expect([...received, ...jobs.map((job) => job.name)].sort()).toEqual(expected.sort());
  const { rows } = await client.query('SELECT id FROM orders ORDER BY id');
  expect(rows).toEqual(requests.flatMap(({ commits }, id) => (commits ? [{ id }] : [])));
}

describe.each(Object.keys(TRANSACTION_LIBRARIES))('concurrent requests through %s', (name) => {
  let library: TransactionLibrary;
  beforeAll(async () => {
    library = await TRANSACTION_LIBRARIES[name]!(url, CONNECTIONS);
    const host = hostOf(library, false);
    currentTransaction = () => (host.isTransactionActive() ? library.adapt(host.tx) : undefined);
  });
  afterAll(() => library.close());

  it(`store what each caller was told (seed ${SEED})`, async () => {
    const requests = (
      await sample<Request>(anyRequest, {
        seed: SEED + name.length,
        numRuns: REQUESTS,
        unbiased: true,
      })
    ).filter(({ mode }) => mode !== 'untracked' || !library.abortsOthers);
    await expectAsTold(library, requests);
  }, 120_000);

  it('do not commit without required work that a savepoint of their own has overtaken', async () => {
    const request = (id: string, commits: boolean) =>
      library.transaction((handle) =>
        withTransaction(library.adapt(handle), async () => {
          const call = STORE.produce(id);
          requireForCommit(undefined, call);
          const nested = library.savepoint(handle, async () => {
            await call;
            if (!commits) throw DECLINED;
          });
          await nested.catch(unlessDeclined);
        }),
      );
    received.length = 0;
    // It refuses every statement of the outer transaction while a savepoint is open.
    if (name === 'Prisma 8') {
      for (const commits of [true, false])
        await expect(request('refused', commits)).rejects.toThrow(/Savepoint .* is open/);
      await untilDelivered(app, { timeoutMs: 60_000 });
      expect(received).toEqual([]);
      return;
    }
    await request('released', true);
    const error = await request('declined', false).catch((thrown: unknown) => thrown);
    await untilDelivered(app, { timeoutMs: 60_000 });
    // Some libraries send the savepoint only after the write.
    if (error !== undefined) expect(String(error)).toContain('has undone an event');
    expect(received).toEqual(error === undefined ? ['released', 'declined'] : ['released']);
  });

  if (name === 'Drizzle on postgres.js')
    it('keep a call behind the statements that the application has started', async () => {
      const after = (id: string, start: (handle) => Promise<unknown>) =>
        library.transaction((handle) =>
          withTransaction(library.adapt(handle), async () => {
            const [started, call] = [start(handle), STORE.produce(id)];
            requireForCommit(undefined, call);
            await Promise.all([started, call]);
            if (id === 'undone') await library.run(handle, 'ROLLBACK TO own');
          }),
        );
      received.length = 0;
      await after('serializable', (handle) => handle.setTransaction({ isolationLevel: 'serializable' }));
      await after('undone', (handle) => handle.execute('SAVEPOINT own').execute());
      await untilDelivered(app, { timeoutMs: 60_000 });
      expect(received).toEqual(['serializable']);
    });

  if (name === 'Drizzle on postgres.js')
    it('get the result of a slow statement that the COMMIT follows', async () => {
      let statement: Promise<unknown> | undefined;
      await library.transaction(async (handle) => {
        statement = library.adapt(handle).query('SELECT 1 AS n FROM pg_sleep(0.4)', []).catch(String);
        await setImmediate();
      });
      expect(await statement).toMatchObject([{ n: 1 }]);
    });

  // This comes last, because nothing undoes the tracking.
  if (!/TypeORM|Prisma/.test(name)) return;

  it(`store what each caller was told if the client is tracked, alone or with its adapter (seed ${SEED})`, async () => {
    trackTransactions(library.trackable);
    const requests = await sample<Request>(anyRequest, { seed: SEED - name.length, numRuns: REQUESTS, unbiased: true });
    const modeOf = (number: number) => (number % 4 === 0 ? 'trackTransactions' : 'client');
    await expectAsTold(
      library,
      requests.map((request, number) => ({ ...request, mode: modeOf(number) })),
    );
  }, 120_000);
});
