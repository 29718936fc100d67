import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { FlowProducer } from 'bullmq';
import { completeInTransaction, inTransaction } from '../../src/jobs/bullmq/index.js';
import {
  MmmqModule,
  Producer,
  tableTransaction,
  TransactionalPublisher,
  typeOrmTransaction,
  withoutTransaction,
  withTransaction,
} from '../../src/index.js';
import { untilDelivered } from '../../src/application/testing/index.js';
import { Gate } from '../support/gate.js';
import { startMariaDb } from '../support/mariadb-server.js';
import { PostgresServer } from '../support/postgres-server.js';
import { until, untilTrue } from '../support/until.js';
import { DECLINED, declined, shops, stagingTableOf } from './shops.js';

let mariaDb: Awaited<ReturnType<typeof startMariaDb>>;
let postgres: PostgresServer;
beforeAll(async () => {
  [mariaDb, postgres] = await Promise.all([startMariaDb(), PostgresServer.start()]);
});
afterAll(() => Promise.all([mariaDb.stop(), postgres.stop()]));
const { keep, newSource, start } = shops();

async function open(options = {}, more = {}) {
  const source = await newSource({ type: 'mysql', url: await mariaDb.createDatabase() });
  const table = stagingTableOf(source);
  const rows = [];
  const insert = (row, tx) => (rows.push(row), table.insert(row, tx));
  return { source, rows, ...(await start({ stagingTable: { ...table, insert }, ...options }, more)) };
}

const labels = (count: number) => Array.from({ length: count }, (_, n) => `n${n}`);

describe.each(['a directory', 'PostgreSQL'])('a transaction on MariaDB, with a store in %s', (kind) => {
  const storeOf = async () => (kind === 'PostgreSQL' ? { store: await postgres.createDatabase() } : {});

  it('lets each handler see its row, and calls none after a rollback', async () => {
    const seen = [];
    const onEvent = async (n) => void seen.push((await source.manager.findOneBy('Item', { id: `item${n}` }))?.n);
    const { source, emitter, app } = await open(await storeOf(), { onEvent });
    const numbers = Array.from({ length: 20 }, (_, n) => n + 1);
    await source.manager.insert(
      'Item',
      numbers.map((n) => ({ id: `item${n}` })),
    );
    for (const n of numbers) {
      const work = async (manager) => {
        await manager.update('Item', { id: `item${n}` }, { n });
        emitter.emit('placed', n);
      };
      await declined(source, work);
      await source.transaction(work);
    }
    await untilDelivered(app);
    // The handlers run concurrently, so their queries end in any order.
    expect(seen.toSorted((a, b) => a - b)).toEqual(numbers);
    expect(await source.manager.count('Staged')).toBe(0);
  });

  it('adds a flow, and keeps the id and the deduplication of a job', async () => {
    const { source, queue, connection, app, jobs } = await open(await storeOf());
    const flows = keep(new FlowProducer({ connection }));
    const deduplication = { id: 'once' };
    const [own, plain, flow] = await source.transaction(async () => {
      await queue.add('first', {}, { deduplication });
      await queue.add('duplicate', {}, { deduplication });
      const children = [{ name: 'child', queueName: 'mail' }];
      const added = [await queue.add('own', {}, { jobId: 'own-id' }), await queue.add('plain', { text: 'é\u0000😀' })];
      expect(await queue.getJob('own-id')).toBeUndefined();
      return [...added, await flows.add({ name: 'parent', queueName: 'mail', children })];
    });
    await untilDelivered(app);
    expect(await jobs()).toEqual(['first', 'own', 'plain', 'child']);
    expect(own.id).toBe('own-id');
    expect((await queue.getJob(plain.id)).data).toEqual({ text: 'é\u0000😀' });
    expect(await queue.getJobState(flow.job.id)).toBe('waiting-children');
  });

  it('stores nothing twice if a row is forwarded again after its jobs have gone', async () => {
    const { source, rows, queue, connection, place, app, handled, close, store } = await open(await storeOf());
    const flows = keep(new FlowProducer({ connection }));
    await source.transaction(async () => {
      await place('order');
      await queue.add('deduplicated', {}, { deduplication: { id: 'once' } });
      await flows.add({ name: 'parent', queueName: 'mail', children: [{ name: 'child', queueName: 'mail' }] });
    });
    await untilDelivered(app);
    for (const job of await queue.getJobs()) await job.remove();
    await flows.close();
    await close();
    await source.manager.insert('Staged', rows);

    const next = await start({ store, stagingTable: stagingTableOf(source) });
    await next.expectStored();
    expect([handled, await next.queue.getJobs(), await source.manager.count('Staged')]).toEqual([['order'], [], 0]);
  });

  it('rejects the calls that need the database of the store', async () => {
    const { source, queue, app, expectStored } = await open(await storeOf());
    await source.transaction(async (manager) => {
      const handle = tableTransaction((row) => manager.insert('Staged', row));
      const publish = app.get(TransactionalPublisher).publish(handle, { topic: 'orders', content: 1 });
      await expect(publish).rejects.toThrow('stagingTable');
      await expect(inTransaction(queue, handle).add('job', {})).rejects.toThrow('stagingTable');
      const job = Object.assign(Object.create({ queue }), { token: 'token', id: '1', attemptsStarted: 1, opts: {} });
      await expect(completeInTransaction(job, handle)).rejects.toThrow('stagingTable');
    });
    await expectStored();
  });
});

describe('the rows of a transaction', () => {
  it('cost one statement for three events, and none without a call', async () => {
    const { source, emitter } = await open();
    const statements = [];
    source.subscribers.push({ beforeQuery: ({ query, queryRunner }) => void statements.push([queryRunner, query]) });
    const statementsOf = async (work) => {
      const runner = await source.transaction(async (manager) => (work(), manager.queryRunner));
      return statements.filter(([each]) => each === runner).map(([, text]) => text.split(' ')[0]);
    };
    expect(await statementsOf(() => {})).toEqual(['START', 'COMMIT']);
    const emitThree = () => [1, 2, 3].map((n) => emitter.emit('placed', n));
    expect(await statementsOf(emitThree)).toEqual(['START', 'INSERT', 'COMMIT']);
  });

  it('stay below 256 KiB and in ASCII, and keep the order of the calls', async () => {
    const { source, rows, emitter, queue, app, handled, jobs } = await open();
    const text = 'ü'.repeat(5_000);
    await source.transaction(async () => {
      for (const label of labels(30)) emitter.emit('placed', { label, text });
      await queue.addBulk(labels(30).map((name) => ({ name, data: { text: 'x'.repeat(30_000) } })));
    });
    await untilDelivered(app);
    expect(rows.length).toBeGreaterThan(6);
    expect(rows.filter(({ body }) => body.length > 257 * 1024 || /[^ -~]/.test(body))).toEqual([]);
    expect(handled).toEqual(labels(30).map((label) => ({ label, text })));
    expect(await jobs()).toEqual(labels(30));
  });

  it('lack the calls of a savepoint that has rolled back, and an invalid call', async () => {
    const { source, place, queue, app, expectStored } = await open({ jobs: { limits: { maxDataBytes: 1_024 } } });
    await source.transaction(async (manager) => {
      await place('before');
      await declined(manager, (inner) => inner.transaction(() => place('undone')));
      await manager.transaction(() => place('released'));
      await expect(queue.add('large', 'x'.repeat(2_000))).rejects.toThrow('maxDataBytes');
      await expect(app.get(Producer).produce('orders', 'x'.repeat(9 << 20))).rejects.toThrow(/bytes/);
      await place('after');
    });
    await expectStored('before', 'released', 'after');
  });

  it("keep their order around a nested withTransaction, and follow the application's savepoint", async () => {
    const { source, place, expectStored } = await open();
    await source.transaction(async (manager) => {
      const nested = (label) => withTransaction(typeOrmTransaction(manager), () => place(label));
      const handle = tableTransaction((row) => manager.insert('Staged', row));
      await place('a');
      await nested('b');
      await place('c');
      await manager.query('SAVEPOINT own');
      await nested('undone');
      await manager.query('ROLLBACK TO own');
      await withTransaction(handle, async () => {
        await place('d');
        await withTransaction(handle, () => place('e'));
        await place('f');
      });
      await place('g');
    });
    await expectStored('a', 'b', 'c', 'd', 'e', 'f', 'g');
  });

  it('have the commit order of transactions in two applications that wait for one lock', async () => {
    const first = await open({ store: await postgres.createDatabase() });
    const second = await start({ store: first.store, work: false, stagingTable: stagingTableOf(first.source) });
    await first.source.manager.insert('Item', { id: 'counter' });
    const increment = async (manager) => {
      await manager.increment('Item', { id: 'counter' }, 'n', 1);
      second.emitter.emit('placed', (await manager.findOneBy('Item', { id: 'counter' })).n);
    };
    await Promise.all(labels(60).map(() => first.source.transaction(increment)));
    await until(() => first.handled.length === 60);
    expect(first.handled).toEqual(labels(60).map((_, n) => n + 1));
  });

  it('include the calls of a hook before the commit, but not those for our own insert', async () => {
    const { source, rows, emitter, queue, place, expectStored } = await open();
    source.subscribers.push({
      afterInsert: () => place('for our insert').then(() => source.subscribers.shift()),
    });
    await source.transaction(() => place('work'));
    source.subscribers.push({
      beforeTransactionCommit() {
        emitter.emit('placed', 'hook');
        void queue.add('hook', {});
      },
    });
    await source.transaction(async () => {});
    expect(rows).toHaveLength(2);
    await expectStored('for our insert', 'work', 'hook');
  });

  it('are left out by withoutTransaction', async () => {
    const { source, place, expectStored } = await open();
    await declined(source, () => withoutTransaction(() => place('audit')));
    await expectStored('audit');
  });
});

describe('a failure in the transaction', () => {
  it('leaves nothing of the calls that nobody awaits after a deadlock', async () => {
    const { source, place, expectStored } = await open();
    await source.manager.insert('Item', [{ id: 'a' }, { id: 'b' }]);
    const locked = { a: new Gate(), b: new Gate() };
    const cross = (first, second) =>
      source.transaction(async (manager) => {
        await manager.increment('Item', { id: first }, 'n', 1);
        locked[first].open();
        await locked[second].opened;
        const crossing = manager.increment('Item', { id: second }, 'n', 1);
        void place(first);
        await crossing;
        return first;
      });
    const results = await Promise.allSettled([cross('a', 'b'), cross('b', 'a')]);
    expect(results.flatMap(({ reason }) => reason?.code ?? [])).toEqual(['ER_LOCK_DEADLOCK']);
    await expectStored(...results.flatMap(({ value }) => value ?? []));
  });

  it('stores no call if a deadlock in a nested transaction has ended the outer one too', async () => {
    const { source, place, expectStored } = await open();
    await source.manager.insert('Item', [{ id: 'a' }, { id: 'b' }]);
    const locked = { a: new Gate(), b: new Gate() };
    const cross = (first, second) =>
      source.transaction(async (manager) => {
        await manager.increment('Item', { id: first }, 'n', 1);
        await place(first);
        locked[first].open();
        await locked[second].opened;
        await manager.transaction((nested) => nested.increment('Item', { id: second }, 'n', 1)).catch(() => {});
        return first;
      });
    const results = await Promise.allSettled([cross('a', 'b'), cross('b', 'a')]);
    expect(results.flatMap(({ reason }) => reason?.code ?? [])).toEqual(['ER_SP_DOES_NOT_EXIST']);
    await expectStored(...results.flatMap(({ value }) => value ?? []));
  });

  it.each([
    ['fails', (row, tx) => tx.insert('Staged', { ...row, body: null }), { code: 'ER_BAD_NULL_ERROR' }],
    ['returns no promise', () => ({ execute() {} }), { message: expect.stringContaining('must return the promise') }],
  ])('rolls back if insert %s', async (_how, insert, error) => {
    const source = await newSource({ type: 'mysql', url: await mariaDb.createDatabase() });
    const { place, expectStored } = await start({ stagingTable: { ...stagingTableOf(source), insert } });
    const transaction = source.transaction((manager) => manager.insert('Item', { id: 'a' }).then(() => place('a')));
    await expect(transaction).rejects.toMatchObject(error);
    expect(await source.manager.count('Item')).toBe(0);
    await expectStored();
  });

  it('stores the call of a hook that the COMMIT has overtaken only if that succeeds', async () => {
    const source = await newSource({ type: 'postgres', url: await postgres.createDatabase() });
    await source.query('CREATE TABLE late (n integer UNIQUE DEFERRABLE INITIALLY DEFERRED)');
    const { place, handled, jobs, expectStored } = await start({ stagingTable: stagingTableOf(source) });
    let label;
    source.subscribers.push({ beforeQuery: ({ query }) => void (query === 'COMMIT' && place(label)) });
    label = 'failed';
    await expect(source.transaction((tx) => tx.query('INSERT INTO late VALUES (1), (1)'))).rejects.toThrow('duplicate');
    label = 'committed';
    await source.transaction(async () => {});
    await untilTrue(async () => handled.length > 0 && (await jobs()).length > 0);
    await expectStored('committed');
  });
});

describe('a set-up that cannot work', () => {
  it('rejects the calls of a handle that nothing tracks', async () => {
    const source = await newSource({ type: 'mysql', url: await mariaDb.createDatabase() }, (untracked) => untracked);
    const currentTransaction = () => tableTransaction((row) => source.manager.insert('Staged', row));
    const { emitter, queue } = await start({ stagingTable: stagingTableOf(source), currentTransaction });
    const remedy = 'stagingTable needs trackTransactions or withTransaction';
    await expect(emitter.emitAsync('placed', 1)).rejects.toThrow(remedy);
    await expect(queue.add('job', {})).rejects.toThrow(remedy);
  });

  it('rejects the calls of a client outside a transaction', async () => {
    const { source, place } = await open();
    await expect(withTransaction(typeOrmTransaction(source.manager), () => place('a'))).rejects.toThrow('never began');
  });

  it.each(['a directory', 'PostgreSQL'])(
    'names stagingTable for a tableTransaction without it, on %s',
    async (kind) => {
      const { emitter, queue } = await start(kind === 'PostgreSQL' ? { store: await postgres.createDatabase() } : {});
      const handle = tableTransaction(() => Promise.reject(DECLINED));
      await expect(withTransaction(handle, () => emitter.emitAsync('placed', 1))).rejects.toThrow('stagingTable');
      await expect(withTransaction(handle, () => queue.add('job', {}))).rejects.toThrow('stagingTable');
    },
  );

  it('fails startup without the table', async () => {
    const source = await newSource({ type: 'mysql', url: await mariaDb.createDatabase(), synchronize: false });
    await expect(start({ stagingTable: stagingTableOf(source) })).rejects.toThrow(
      /stagingTable\.read has failed: Table '.*staged' doesn't exist\. Create the table/,
    );
  });

  it.each([
    [{ stagingTable: { read() {} } }, 'stagingTable.remove'],
    [{ stagingTable: { read() {}, remove() {}, delete() {} } }, 'delete'],
    [{ stagingTable: 'staged' }, 'stagingTable'],
    [{ currentTransaction: () => undefined }, 'or set stagingTable'],
  ])('rejects the options %j', (options, message) => {
    expect(() => MmmqModule.forRoot({ store: './data', ...options })).toThrow(message);
  });
});

it('ignores the table under withMemoryStorage', async () => {
  const source = await newSource({ type: 'mysql', url: await mariaDb.createDatabase(), synchronize: false });
  const { place, expectStored } = await start({ stagingTable: stagingTableOf(source) }, { inMemory: true });
  await source.transaction(() => place('tracked'));
  await withTransaction(
    tableTransaction(() => Promise.reject(DECLINED)),
    () => place('explicit'),
  );
  await expectStored('tracked', 'explicit');
});
