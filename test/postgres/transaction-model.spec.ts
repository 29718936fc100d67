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
import { untilDelivered } from '../../src/testing/index.js';
import { type OutboxTransaction, requireForCommit } from '../../src/transactions/index.js';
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
}

/** A transaction or a savepoint. */
interface Block {
  readonly steps: readonly (Call | Block)[];
  readonly commits: boolean;
}

interface Request extends Block {
  readonly mode: 'trackTransactions' | 'withTransaction' | 'untracked';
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

/** Replaces what the manual rules out in this mode. */
function allowed(call: Call, mode: Request['mode']): Call {
  if (mode === 'trackTransactions') return call;
  const isTooLate = call.timing === 'soon' || (call.timing === 'late' && mode === 'untracked');
  const route = call.route === 'NotSupported' ? 'withoutTransaction' : call.route;
  return { ...call, route, timing: isTooLate ? 'unawaited' : call.timing };
}

function mustResolve({ route, timing }: Call, mode: Request['mode'], commits: boolean): boolean | undefined {
  if (route !== 'joined' || timing === 'awaited') return true;
  if (timing === 'late') return mode === 'trackTransactions' && commits;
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
    if (call.timing === 'unawaited') begun.push(outcome);
    return outcome;
  };

  const open = (outer: unknown, work: (handle: unknown) => Promise<void>): Promise<unknown> => {
    if (mode !== 'withTransaction') return host.withTransaction(Propagation.Nested, () => work(host.tx));
    const joined = (handle: unknown) => withTransaction(library.adapt(handle), () => work(handle));
    return outer === undefined ? library.transaction(joined) : library.savepoint(outer, joined);
  };

  const runBlock = (block: Block, outer?: unknown): Promise<unknown> =>
    open(outer, async (handle) => {
      if (outer === undefined) await library.run(handle, `INSERT INTO orders VALUES (${number})`);
      for (const step of block.steps) {
        if ('steps' in step) {
          // Only `trackTransactions` sees a savepoint before it opens.
          if (mode !== 'trackTransactions') await Promise.all(begun);
          await runBlock(step, handle);
        } else {
          const outcome = makeCall(allowed(step, mode), request.commits && block.commits);
          if (step.timing === 'awaited') await outcome;
        }
      }
      if (!block.commits) throw DECLINED;
    }).catch(unlessDeclined);

  await runBlock(request);
  ended.open();
  return told;
}

describe.each(Object.keys(TRANSACTION_LIBRARIES))('concurrent requests through %s', (name) => {
  let library: TransactionLibrary;
  beforeAll(async () => {
    library = await TRANSACTION_LIBRARIES[name]!(url, CONNECTIONS);
    const host = hostOf(library, false);
    currentTransaction = () => (host.isTransactionActive() ? library.adapt(host.tx) : undefined);
    received.length = 0;
    await Promise.all([queue.drain(), client.query('TRUNCATE orders')]);
  });
  afterAll(() => library.close());

  it(`store what each caller was told (seed ${SEED})`, async () => {
    const requests = sample<Request>(anyRequest, {
      seed: SEED + name.length,
      numRuns: REQUESTS,
      unbiased: true,
    }).filter(({ mode }) => mode !== 'untracked' || !library.abortsOthers);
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
});
