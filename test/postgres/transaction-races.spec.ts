import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { Test } from '@nestjs/testing';
import { FlowProducer, Queue, Worker } from 'bullmq';
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { integer, sample } from 'fast-check';
import { Client, Pool } from 'pg';
import { DataTypes, Sequelize } from 'sequelize';
import { completeInTransaction, inTransaction, mmmqConnection } from '../../src/jobs/bullmq/index.js';
import { ErrorCode, MMMQ_CONNECTION, MmmqModule, Producer, TransactionalPublisher } from '../../src/index.js';
import { guarded } from '../../src/integrations/inbox/guarded-transaction.js';
import {
  drizzleTransaction,
  knexTransaction,
  kyselyTransaction,
  mikroOrmTransaction,
  type OutboxTransaction,
  pgTransaction,
  prismaTransaction,
  sequelizeTransaction,
  typeOrmTransaction,
} from '../../src/foundation/transactions/index.js';
import { draftOf, ShopDatabase } from '../outbox/support/shop.js';
import { brokerApplication } from '../support/broker-application.js';
import { SEED } from '../support/fast-check.js';
import { PostgresServer } from '../support/postgres-server.js';
import { TRANSACTION_LIBRARIES, type TransactionLibrary } from './transaction-libraries.js';

const ADAPTERS = {
  pgTransaction,
  typeOrmTransaction,
  knexTransaction,
  mikroOrmTransaction,
  prismaTransaction,
  kyselyTransaction,
  sequelizeTransaction,
  drizzleTransaction: (handle: never) => drizzleTransaction(handle, sql),
};
const schema = 'races';
const opened: { close(): Promise<unknown> }[] = [];
const keep = <Opened extends { close(): Promise<unknown> }>(each: Opened): Opened => (opened.push(each), each);
let server: PostgresServer;
let shop: ShopDatabase;
let publisher: TransactionalPublisher;
let queue: Queue;
let flows: FlowProducer;
let worker: Worker;
/** The plain producers of `MmmqModule`, and what its `currentTransaction` returns. */
let plain: { producer: Producer; queue: Queue; flows: FlowProducer };
let current: OutboxTransaction | undefined;
let lastId = 0;

/** Connections with different URLs share no store. */
const machine = (name: string) => ({
  connection: mmmqConnection({ postgres: { url: `${shop.url}?application_name=${name}`, schema } }),
});
const exists = async (text: string, id: string) => (await shop.query(text, [id])).length > 0;
const hasJob = async (id: string) => (await queue.getJob(id)) !== undefined;
const hasMessage = (topic: string) =>
  exists(`SELECT FROM ${schema}.staged WHERE topic = $1 UNION ALL SELECT FROM ${schema}.topics WHERE name = $1`, topic);
const hasOrder = (id: string) => exists('SELECT FROM public.shop_order WHERE id = $1', id);
const saveOrder = (tx: OutboxTransaction, id: string) => tx.query("INSERT INTO shop_order VALUES ($1, 'tea')", [id]);

beforeAll(async () => {
  server = await PostgresServer.start();
  shop = keep(await ShopDatabase.create(server));
  const postgres = { url: shop.url, schema, timeoutMs: 30_000 };
  const { app } = await brokerApplication({ broker: { engine: 'postgres', postgres } });
  publisher = keep(app).get(TransactionalPublisher);
  queue = keep(new Queue('mail', machine('web')));
  flows = keep(new FlowProducer(machine('web')));
  worker = keep(new Worker('work', null, { ...machine('web'), lockDuration: 3_600_000 }));
  await queue.waitUntilReady();
  const module = MmmqModule.forRoot({
    store: { postgres },
    jobs: true,
    work: false,
    currentTransaction: () => current,
  });
  const joining = await keep(await Test.createTestingModule({ imports: [module] }).compile()).init();
  const options = { connection: joining.get(MMMQ_CONNECTION) };
  plain = {
    producer: joining.get(Producer),
    queue: keep(new Queue('mail', options)),
    flows: keep(new FlowProducer(options)),
  };
  await plain.queue.waitUntilReady();
});
afterAll(async () => {
  for (const each of opened.toReversed()) await each.close();
  await server.stop();
});

interface Write {
  call(tx: OutboxTransaction): Promise<unknown>;
  isStored(): Promise<boolean>;
}

const WRITES = {
  add: async (id) => ({
    call: (tx) => inTransaction(queue, tx).add('job', {}, { jobId: id }),
    isStored: () => hasJob(id),
  }),
  addBulk: async (id) => ({
    call: (tx) => inTransaction(queue, tx).addBulk([{ name: 'job', data: {}, opts: { jobId: id } }]),
    isStored: () => hasJob(id),
  }),
  'a flow': async (id) => ({
    call: (tx) => inTransaction(flows, tx).add({ name: 'job', queueName: 'mail', opts: { jobId: id } }),
    isStored: () => hasJob(id),
  }),
  async completeInTransaction(id) {
    await flows.add({ name: 'job', queueName: 'work', opts: { jobId: id } });
    const job = await worker.getNextJob('token', { block: false });
    return {
      call: (tx) => completeInTransaction(job, tx, 'done'),
      isStored: () => exists(`SELECT FROM ${schema}.job_notes WHERE name = 'completion' AND owner = $1`, id),
    };
  },
  TransactionalPublisher: async (id) => ({
    call: (tx) => publisher.publish(tx, { topic: id, content: 1 }),
    isStored: () => hasMessage(id),
  }),
  'Outbox.append': async (id) => ({
    call: (tx) => shop.outbox.append(tx, draftOf({ eventId: id })),
    isStored: () => exists('SELECT FROM outbox_event WHERE event_id = $1', id),
  }),
} satisfies Record<string, (id: string) => Promise<Write>>;
type Writer = (id: string) => Promise<Write>;

/** The transaction is current only until the call returns. A call that read it later would store directly. */
function joined(call: (id: string) => Promise<unknown>, isStored: (id: string) => Promise<boolean>): Writer {
  return async (id) => ({
    call(tx) {
      current = tx;
      const calling = call(id);
      current = undefined;
      return calling;
    },
    isStored: () => isStored(id),
  });
}

const JOINED_WRITES = {
  'a joined produce': joined((id) => plain.producer.produce(id, 1), hasMessage),
  'a joined produceBatch': joined(async (id) => {
    const [{ error }] = await plain.producer.produceBatch([{ topic: id, content: 1 }]);
    if (error !== undefined) throw error;
  }, hasMessage),
  'a joined add': joined((jobId) => plain.queue.add('job', {}, { jobId }), hasJob),
  'a joined addBulk': joined((jobId) => plain.queue.addBulk([{ name: 'job', data: {}, opts: { jobId } }]), hasJob),
  'a joined flow': joined((jobId) => plain.flows.add({ name: 'job', queueName: 'mail', opts: { jobId } }), hasJob),
};
const ALL_WRITES: Record<string, Writer> = { ...WRITES, ...JOINED_WRITES };
/** A joined call sends the statements of an explicit one, so its slow races run through two kinds of handle only. */
const RACED_WRITES: Record<string, Record<string, Writer>> = {
  pg: ALL_WRITES,
  Prisma: ALL_WRITES,
  // Each statement that this driver abandons costs a wait.
  'Drizzle on postgres.js': { add: WRITES.add },
};

const newId = () => `id-${(lastId += 1)}`;
const DECLINED = new Error('declined');
function unlessDeclined(reason: unknown): void {
  if (reason !== DECLINED) throw reason;
}

/** What the application does while the call is in progress. After a savepoint, it commits. */
const ENDINGS = ['rollback', 'commit', 'rollback to a savepoint', 'release of a savepoint'] as const;
/** The steps of a call. In `held`, it continues only when the application's next transaction is open. */
const STEPS = ['called', 'first statement done', 'held', 'second statement sent', 'second statement done'] as const;

interface Race {
  readonly ending: (typeof ENDINGS)[number];
  readonly step: (typeof STEPS)[number];
  /** How long after that step the application acts. */
  readonly microtasks: number;
}

function signal() {
  let give!: () => void;
  return { given: new Promise<void>((resolve) => (give = resolve)), give };
}

/** Ends a transaction at one point of a call, and then runs other work on the same connection. */
async function race(library: TransactionLibrary, write: Write, { ending, step, microtasks }: Race) {
  const point = signal();
  const goOn = signal();
  const reach = (reached: Race['step']) => reached === step && point.give();
  const observed = (tx: OutboxTransaction, statements = 0): OutboxTransaction => ({
    async query(text, values) {
      const isFirst = (statements += 1) === 1;
      const running = tx.query(text, values);
      if (!isFirst) reach('second statement sent');
      const result = await running;
      reach(isFirst ? 'first statement done' : 'second statement done');
      if (step !== 'held') return result;
      reach('held');
      return goOn.given.then(() => result);
    },
  });
  let outcome!: Promise<unknown>;
  const work = async (handle: unknown) => {
    outcome = write.call(observed(library.adapt(handle))).then(
      () => 'resolved',
      (error: unknown) => error,
    );
    if (step !== 'called') await Promise.race([point.given, outcome]);
    for (let passed = 0; passed < microtasks; passed += 1) await undefined;
    if (ending.startsWith('rollback')) throw DECLINED;
  };
  const order = newId();
  const otherWork = async (handle: unknown) => {
    await saveOrder(library.adapt(handle), order);
    goOn.give();
    await outcome;
  };
  if (ending.endsWith('savepoint')) {
    await library.transaction(async (handle) => {
      await library.savepoint(handle, work).catch(unlessDeclined);
      await otherWork(handle).catch(() => goOn.give());
    });
  } else {
    await library.transaction(work).catch(unlessDeclined);
    await library.transaction(otherWork).catch(() => goOn.give());
  }
  return { outcome: await outcome, isStored: await write.isStored(), hasOtherWorkCommitted: await hasOrder(order) };
}

/** Whether the check asks the database, and how many more statements the application starts before the calls. */
const RUSHES = [
  { checksByQuery: false, statements: 0 },
  { checksByQuery: true, statements: 0 },
  { checksByQuery: false, statements: 4 },
  { checksByQuery: true, statements: 4 },
];

/**
 * Runs a check and all calls in one `Promise.all`, while another request waits for the only connection. That request
 * commits after the calls have ended.
 * @returns the calls whose writes are stored
 */
async function survivorsOf(
  library: TransactionLibrary,
  { checksByQuery, statements }: (typeof RUSHES)[number],
  check: () => unknown = () => Promise.reject(DECLINED),
): Promise<string[]> {
  const writes = await Promise.all(Object.values<Writer>(ALL_WRITES).map((writer) => writer(newId())));
  const [began, ended] = [signal(), signal()];
  const first = library.transaction(async (handle) => {
    began.give();
    // One round trip, in which the other request starts to wait.
    await library.run(handle, 'SELECT 1');
    // Some libraries start a statement only when its `then` is called.
    const query = (): Promise<unknown> => library.run(handle, 'SELECT 1').then(() => undefined);
    const branches = [
      checksByQuery ? query().then(check) : check(),
      ...Array.from({ length: statements }, query),
      ...writes.map((write) => write.call(library.adapt(handle))),
    ];
    void Promise.allSettled(branches).then(ended.give);
    await Promise.all(branches);
  });
  const order = newId();
  const waiting = began.given.then(() =>
    library.transaction(async (handle) => {
      await saveOrder(library.adapt(handle), order);
      await ended.given;
    }),
  );
  await first.catch(unlessDeclined);
  const hasCommitted = await waiting.then(
    () => hasOrder(order),
    () => false,
  );
  if (!library.abortsOthers) expect(hasCommitted).toBe(true);
  const stored = await Promise.all(writes.map((write) => write.isStored()));
  return Object.keys(ALL_WRITES).filter((_name, index) => stored[index]);
}

function expectEnded(outcome: unknown): void {
  expect(outcome).toMatchObject({
    code: expect.stringMatching(`${ErrorCode.INVALID_VALUE}|${ErrorCode.OUTBOX_TRANSACTION}`),
    message: expect.stringMatching(/it has ended or never began|outside a transaction/),
  });
}

describe.each(Object.keys(TRANSACTION_LIBRARIES))('a call through %s', (name) => {
  let library: TransactionLibrary;
  beforeAll(async () => {
    library = keep(await TRANSACTION_LIBRARIES[name]!(shop.url));
  });

  it.each<[string, Writer]>(Object.entries(RACED_WRITES[name] ?? WRITES))(
    `of %s writes in the transaction in which it began, or nowhere (seed ${SEED})`,
    async (writeName, writer) => {
      const delays = await sample(integer({ min: 1, max: 30 }), { seed: SEED + name.length * writeName.length });
      const races = ENDINGS.flatMap((ending) =>
        STEPS.flatMap((step) =>
          (step === 'held' ? [0] : [0, delays.pop()!]).map((microtasks) => ({ ending, step, microtasks })),
        ),
      );
      const results = new Set<boolean>();
      for (const each of races) {
        const { outcome, isStored, hasOtherWorkCommitted } = await race(library, await writer(newId()), each);
        const hasResolved = outcome === 'resolved';
        results.add(hasResolved);
        if (!hasResolved) expectEnded(outcome);
        expect({ ...each, isStored }).toEqual({ ...each, isStored: hasResolved && !each.ending.includes('rollback') });
        if (!library.abortsOthers)
          expect({ ...each, hasOtherWorkCommitted }).toEqual({ ...each, hasOtherWorkCommitted: true });
        if (each.step === 'held' && each.ending !== 'release of a savepoint') expectEnded(outcome);
      }
      expect(results).toEqual(new Set([true, false]));
    },
    120_000,
  );

  it('leaves nothing if another branch of Promise.all fails', async () => {
    const writes = await Promise.all(Object.values<Writer>(ALL_WRITES).map((writer) => writer(newId())));
    let calls: Promise<unknown>[] = [];
    const failing = library.transaction((handle) => {
      calls = writes.map((write) => write.call(library.adapt(handle)));
      return Promise.all([Promise.reject(DECLINED), ...calls]);
    });
    await expect(failing).rejects.toBe(DECLINED);
    await Promise.allSettled(calls);
    expect(await Promise.all(writes.map((write) => write.isStored()))).not.toContain(true);
  });

  it.each(RUSHES)('leaves nothing in the transaction of a waiting request, with %j', async (rush) => {
    expect(await survivorsOf(library, rush)).toEqual([]);
  });

  // The adapter has not seen the BEGIN and ROLLBACK of a new connection.
  if (name.startsWith('Kysely'))
    it.each(RUSHES)('does the same on a new connection, with %j', async (rush) => {
      const unused = await TRANSACTION_LIBRARIES[name]!(shop.url);
      expect(await survivorsOf(unused, rush).finally(() => unused.close())).toEqual([]);
    });

  // The other handles stand for the connection, and show no end.
  if (!/^(pg|an adapter|Drizzle)/.test(name))
    it.each(['commit', 'rollback'])(
      'leaves nothing in the next transaction if it begins after its %s',
      async (ending) => {
        for (const isAdaptedLate of [false, true]) {
          const unused = keep(await TRANSACTION_LIBRARIES[name]!(shop.url));
          const write = await WRITES.add(newId());
          let ended: unknown;
          const work = async (handle: unknown) => {
            ended = handle;
            if (!isAdaptedLate) unused.adapt(handle);
            await unused.run(handle, 'SELECT pg_sleep(0.02)::text');
            if (ending === 'rollback') throw DECLINED;
          };
          await unused.transaction(work).catch(unlessDeclined);
          // Old versions of Kysely do not know of the end either, so the adapter must have seen the handle before it.
          if (isAdaptedLate && name === 'Kysely' && (await unused.run(ended, 'SELECT 1').then(Boolean, () => false)))
            continue;
          await unused.transaction(async () =>
            expectEnded(await write.call(unused.adapt(ended)).catch((error: unknown) => error)),
          );
          expect(await write.isStored()).toBe(false);
        }
      },
    );

  it.each(RUSHES)('stores every call if the check passes, with %j', async (rush) => {
    const unused = name.startsWith('Kysely') ? keep(await TRANSACTION_LIBRARIES[name]!(shop.url)) : library;
    expect(await survivorsOf(unused, rush, () => undefined)).toEqual(Object.keys(ALL_WRITES));
  });

  it('tells its transaction from its ordinary client, for the warning about a call that does not join', async () => {
    await library.transaction(async (handle) => expect(library.adapt(handle).isOpen?.()).not.toBe(false));
    if (library.client !== undefined) expect(library.adapt(library.client).isOpen()).toBe(false);
  });

  it("is rejected by other libraries' adapters, unless they work with it", async () => {
    await library.transaction(async (handle) => {
      for (const [adapterName, adapter] of Object.entries(ADAPTERS))
        await saveOrder(adapter(handle as never), newId()).catch(({ message }) =>
          expect(message).toMatch(
            `there is no transaction, so nothing was written; ${adapterName} was given an object of`,
          ),
        );
      await saveOrder(library.adapt(handle), newId());
    });
  });

  it('stores each of many concurrent calls', async () => {
    const writes: Write[] = [];
    for (let round = 0; round < 10; round += 1)
      for (const writer of Object.values<Writer>(WRITES)) writes.push(await writer(newId()));
    await library.transaction((handle) => Promise.all(writes.map((write) => write.call(library.adapt(handle)))));
    for (const write of writes) expect(await write.isStored()).toBe(true);
  });
});

describe('a call whose adapter was given no transaction', () => {
  const GIVEN = { undefined, null: null, 'another object': {}, 'a promise': Promise.resolve(), 'a string': 'tx' };

  it.each<[string, Writer]>(Object.entries(WRITES))('of %s says so, with each adapter', async (writeName, writer) => {
    const code = writeName === 'Outbox.append' ? ErrorCode.OUTBOX_TRANSACTION : ErrorCode.INVALID_VALUE;
    const write = await writer(newId());
    for (const [adapterName, adapter] of Object.entries(ADAPTERS))
      for (const [kind, given] of Object.entries(GIVEN)) {
        const problem = `there is no transaction, so nothing was written; ${adapterName} was given ${kind}; pass the`;
        await expect(write.call(adapter(given as never))).rejects.toMatchObject({
          code,
          message: expect.stringContaining(problem),
        });
      }
    for (const withoutAdapter of Object.values(GIVEN))
      await expect(write.call(withoutAdapter as never)).rejects.toMatchObject({
        code,
        message: expect.stringContaining('adapter such as pgTransaction'),
      });
    expect(await write.isStored()).toBe(false);
  });

  it('says so in a hook of Sequelize, also if it passes the row or the options', async () => {
    const sequelize = keep(new Sequelize(shop.url, { logging: false }));
    const columns = { id: { type: DataTypes.TEXT, primaryKey: true }, item: DataTypes.TEXT };
    const orders = sequelize.define('order', columns, { tableName: 'shop_order', timestamps: false });
    const write = await WRITES.add(newId());
    let outcomes: unknown;
    orders.afterCreate(async (row, options) => {
      const calls = [options.transaction, row, options].map((given) =>
        write.call(sequelizeTransaction(given as never)),
      );
      outcomes = await Promise.all(calls.map((call) => call.catch(({ message }) => message)));
    });
    await orders.create({ id: newId(), item: 'tea' });
    expect(outcomes).toEqual(Array(3).fill(expect.stringContaining('there is no transaction')));
  });

  it('says so if it was given the pool or the instance of another library', async () => {
    const { call } = await WRITES.add(newId());
    await expect(call(sequelizeTransaction(new Pool({ connectionString: shop.url })))).rejects.toThrow(
      'sequelizeTransaction was given an object of pg; pass the t of',
    );
    await expect(call(pgTransaction(keep(new Sequelize(shop.url)) as never))).rejects.toThrow(
      'pgTransaction was given an object of Sequelize; pass the client',
    );
  });

  it("names Drizzle's missing second argument", async () => {
    const { call } = await WRITES.add(newId());
    const tx = drizzleTransaction(drizzle.mock(), undefined as never);
    await expect(call(tx)).rejects.toThrow('must be the export sql of drizzle-orm');
  });
});

describe('a call in a transaction', () => {
  async function begin() {
    const client = new Client(shop.url);
    await client.connect();
    keep({ close: () => client.end() });
    await client.query('BEGIN');
    return client;
  }

  it('does not join the next transaction while it waits for its queue to open', async () => {
    const client = await begin();
    const unopened = keep(new Queue('mail', machine('unopened')));
    const adding = inTransaction(unopened, pgTransaction(client)).add('job', {}, { jobId: 'unopened' });
    const outcome = adding.catch((error: unknown) => error);
    await client.query('ROLLBACK; BEGIN');
    expectEnded(await outcome);
    await client.query('COMMIT');
    expect(await hasJob('unopened')).toBe(false);
  });

  it("is not saved by another call's mark after a rollback to a savepoint", async () => {
    const client = await begin();
    const [before, inside, after] = await Promise.all([1, 2, 3].map(() => WRITES['Outbox.append'](newId())));
    const tx = pgTransaction(client);
    const outcomes = await Promise.allSettled([
      before!.call(tx),
      client.query('SAVEPOINT s'),
      inside!.call(tx),
      client.query('ROLLBACK TO s'),
      after!.call(tx),
    ]);
    await client.query('COMMIT');
    expect(outcomes.flatMap(({ status }, index) => (status === 'rejected' ? [index] : []))).toEqual([2]);
    expect([await before!.isStored(), await inside!.isStored(), await after!.isStored()]).toEqual([true, false, true]);
  });

  it('leaves no statement running if BullMQ rejects the job', async () => {
    const client = await begin();
    let running = 0;
    const counted: OutboxTransaction = {
      query(text, values) {
        running += 1;
        return client.query(text, [...values]).finally(() => (running -= 1));
      },
    };
    await expect(inTransaction(queue, counted).add('job', {}, { jobId: '1' })).rejects.toThrow('integer');
    expect(running).toBe(0);
  });

  it('keeps no mark after its write, so a long transaction does not slow down', async () => {
    const client = await begin();
    await (await WRITES['Outbox.append'](newId())).call(pgTransaction(client));
    const { rows } = await client.query(
      "SELECT string_agg(current_setting('mmmq.calls_' || to_hex(n), true), '') AS marks FROM generate_series(0, 15) n",
    );
    await client.query('ROLLBACK');
    expect(rows).toEqual([{ marks: '' }]);
  });

  it.each<[string, Writer]>(Object.entries(WRITES))('of %s ends with an inbox listener', async (_name, writer) => {
    const client = await begin();
    const write = await writer(newId());
    const { handle, end } = guarded(client);
    const outcome = write.call(pgTransaction(handle as Client)).catch((error: unknown) => error);
    end();
    await client.query('COMMIT');
    expectEnded(await outcome);
    expect(await write.isStored()).toBe(false);
  });
});
