import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { tableTransaction, withTransaction } from '../../src/index.js';
import { untilDelivered } from '../../src/application/testing/index.js';
import { BrokerQueues } from '../../src/broker/job-queues/index.js';
import { finishOf, newJob, TAKER } from '../queues/support/store-fixture.js';
import { Gate } from '../support/gate.js';
import { startMariaDb } from '../support/mariadb-server.js';
import { until, untilTrue } from '../support/until.js';
import { shops, stagingTableOf } from './shops.js';

const FIXTURE = join(import.meta.dirname, '../compatibility/fixtures/staged-rows-v1.json');

let mariaDb: Awaited<ReturnType<typeof startMariaDb>>;
beforeAll(async () => {
  mariaDb = await startMariaDb();
});
afterAll(() => mariaDb.stop());
const { newSource, start } = shops();

/** A test may replace the functions of `table`. */
async function open(options = {}) {
  const source = await newSource({ type: 'mysql', url: await mariaDb.createDatabase() });
  const table = stagingTableOf(source);
  const rowCount = () => source.manager.count('Staged');
  return { source, table, rowCount, ...(await start({ stagingTable: table, ...options })) };
}

const idAt = (ageMs: number, n = 0, store = '00000000') =>
  (Date.now() - ageMs).toString(16).padStart(12, '0') + n.toString(16).padStart(12, '0') + store;

/** The rows of a committed transaction, which do not reach the table. */
async function rowsOf(work) {
  const rows = [];
  await withTransaction(
    tableTransaction(async (row) => rows.push(row)),
    work,
  );
  return rows;
}

it('stores the rows of format version 1', async () => {
  const { source, queue, handled, app, log } = await open();
  await source.manager.insert('Staged', JSON.parse(readFileSync(FIXTURE, 'utf8')));
  await untilDelivered(app);
  expect(handled).toEqual([{ id: 7, name: 'Zoë 😀', at: new Date(1_800_000_000_000) }]);
  const jobs = await queue.getJobs();
  const described = await Promise.all(jobs.map(async (job) => [job.name, job.data, await job.getState()]));
  expect(described.toSorted()).toEqual([
    ['child', {}, 'waiting'],
    ['parent', {}, 'waiting-children'],
    ['receipt', { id: 7 }, 'prioritized'],
  ]);
  expect(log).toEqual([expect.stringContaining('a process with another store')]);
});

it('replaces a job that is past its age after a gap, as a direct add does', async () => {
  const { source, queue, app } = await open();
  const queues = app.get(BrokerQueues);
  const call = (await queues.queues()).client({ limits: await queues.limits() });
  await call('addJobs', 'bull:mail', [newJob('old', '1', { id: 'daily' })]);
  await call('take', 'bull:mail', TAKER);
  await call('complete', 'bull:mail', { ...finishOf('daily', true), finishedOn: Date.now() - 3 * 86_400_000 }, '1');
  await call('setRetention', 'bull:mail', { completed: { age: 3_600 }, failed: {} });
  await source.transaction(() => queue.add('new', {}, { jobId: 'daily' }));
  await untilDelivered(app);
  expect([(await queue.getJob('daily')).name, await queue.getJobState('daily')]).toEqual(['new', 'waiting']);
});

describe('a row that can never be stored', () => {
  it('stays, is logged once with its id, delays no other, and is reported after a minute', async () => {
    const { source, place, log, problems, expectStored, rowCount } = await open();
    const [{ body }] = await rowsOf(() => place('damaged'));
    const bodies = [
      body.slice(0, 50),
      '{"version":2}',
      'null',
      body.replace('handler.placed', 'no topic'),
      body.replace('"isLifo"', '"other"'),
    ];
    const rows = Array.from({ length: 130 }, (_, n) => ({ id: idAt(0, n), body: bodies[n % bodies.length] }));
    await source.manager.insert('Staged', [...rows, { id: 'no id', body }]);
    await source.transaction(() => place('good'));
    await expectStored('good');
    expect(await rowCount()).toBe(131);
    expect(log).toHaveLength(131);
    expect(log[0]).toMatch(new RegExp(`the row ${rows[0].id} of stagingTable cannot be stored.* is not JSON`));
    expect(log[1]).toContain('a newer version');
    expect(await problems()).toEqual([]);

    await source.manager.insert('Staged', { id: idAt(61_000), body: '' });
    await untilTrue(async () => (await problems()).length > 0);
    expect(await problems()).toEqual([expect.stringMatching(/^A row of stagingTable has waited since .* cannot be/)]);
    await source.manager.clear('Staged');
    await untilTrue(async () => (await problems()).length === 0);
  });
});

describe('the rows of another store', () => {
  it('are left for a minute, and then taken with a warning', async () => {
    const { source, table, expectStored, handled, rowCount, close } = await open();
    const other = await start({ stagingTable: table, work: false });
    const [young] = await rowsOf(() => other.place('young'));
    const [old] = await rowsOf(() => other.place('old'));
    await other.close();
    await source.manager.insert('Staged', [young, { ...old, id: idAt(61_000, 0, old.id.slice(-8)) }]);
    await expectStored('old');
    // Nest has one logger, which is that of the application that started last.
    expect([await rowCount(), other.log]).toEqual([1, [expect.stringContaining('a process with another store')]]);
    await close();

    const again = await start({ stagingTable: table, store: other.store });
    await again.expectStored('young');
    expect([again.log, handled]).toEqual([[], ['old']]);
  });
});

describe('a failure after the commit', () => {
  it('lets transactions commit while read fails, and logs that once', async () => {
    const { source, table, place, log, expectStored, rowCount } = await open();
    const { read } = table;
    table.read = () => Promise.reject(new Error('no connection'));
    for (const label of ['a', 'b', 'c']) await source.transaction(() => place(label));
    expect(await rowCount()).toBe(3);
    expect(log).toEqual(['the rows of stagingTable wait, because stagingTable.read has failed: no connection']);
    table.read = read;
    await expectStored('a', 'b', 'c');
  });

  it('lets a row wait while the queues are full, and stores its event once', async () => {
    const { source, place, queue, log, handled, app, jobs, rowCount } = await open({
      jobs: { limits: { maxJobs: 1 } },
    });
    const blocking = await queue.add('blocking', {});
    await source.transaction(() => place('a'));
    await until(() => handled.length > 0 && log.length > 0);
    expect([log, await rowCount()]).toEqual([[expect.stringMatching(/rows of stagingTable wait.*maxJobs/)], 1]);
    await expect(untilDelivered(app, { timeoutMs: 50 })).rejects.toThrow('rows of stagingTable wait');
    await blocking.remove();
    await untilDelivered(app);
    expect([handled, await jobs(), await rowCount()]).toEqual([['a'], ['a'], 0]);
  });

  it.each([
    ['fails', () => Promise.reject(new Error('DELETE command denied')), 'DELETE command denied'],
    ['matches no row', async () => {}, 'it has left the row'],
  ])('logs a remove that %s, and goes on', async (_how, remove, cause) => {
    const { source, table, place, log, expectStored } = await open();
    table.remove = remove;
    for (const label of ['a', 'b']) await source.transaction(() => place(label));
    await expectStored('a', 'b');
    expect(log).toEqual([expect.stringMatching(new RegExp(`^stagingTable.remove has failed.*${cause}`))]);
  });

  it('does not log a remove that fails because another process was faster', async () => {
    const { source, table, place, log, expectStored } = await open();
    const { remove } = table;
    table.remove = (id) => remove(id).then(() => Promise.reject(new Error('no such record')));
    await source.transaction(() => place('a'));
    await expectStored('a');
    expect(log).toEqual([]);
  });

  it('goes on while remove hangs, with at most four calls of it', async () => {
    const { source, table, place, expectStored, rowCount } = await open();
    const [{ remove }, gate] = [table, new Gate()];
    let calls = 0;
    table.remove = (id) => ((calls += 1), gate.opened.then(() => remove(id)));
    const labels = ['a', 'b', 'c', 'd', 'e', 'f'];
    for (const label of labels) await source.transaction(() => place(label));
    await expectStored(...labels);
    expect(calls).toBe(4);
    gate.open();
    await untilTrue(async () => (await rowCount()) === 0);
  });
});

describe('the table is read', () => {
  it('before a tracked transaction resolves', async () => {
    const { source, place, jobs, table } = await open({ work: false });
    const { read } = table;
    const order = [];
    table.read = (limit) => (order.push('read'), read(limit));
    await source.transaction(() => place('a'));
    expect(order).toEqual(['read']);
    await untilTrue(async () => (await jobs()).length === 1);
  });

  it('for a backlog of several pages at startup', async () => {
    const { source, table, place, close, store } = await open();
    const labels = Array.from({ length: 250 }, (_, n) => `n${n}`);
    const rows = [];
    for (const label of labels) rows.push(...(await rowsOf(() => place(label))));
    await close();
    await source.manager.insert('Staged', rows);
    await (await start({ store, stagingTable: table })).expectStored(...labels);
  });

  it('in small pages for large rows, so that a crash repeats only the calls of one row', async () => {
    const { source, table, place, close, store } = await open();
    const labels = Array.from({ length: 8 }, (_, n) => `n${n}`);
    const rows = [];
    for (const label of labels) rows.push(...(await rowsOf(() => place(label))));
    await close();
    for (const { id, body } of rows) await source.manager.insert('Staged', { id, body: body.padEnd(200_000) });
    const limits = [];
    const removalsAtRead = [];
    let removals = 0;
    const stagingTable = {
      read: (limit) => (limits.push(limit), removalsAtRead.push(removals), table.read(limit)),
      remove: (id) => ((removals += 1), table.remove(id)),
    };
    await (await start({ store, stagingTable })).expectStored(...labels);
    expect(removalsAtRead.slice(1, 9)).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
    expect(limits.slice(1, 4)).toEqual([100, 2, 2]);
  });

  it('a last time during the shutdown', async () => {
    const { source, place, close, rowCount } = await open();
    await source.manager.insert('Staged', await rowsOf(() => place('a')));
    await close();
    expect(await rowCount()).toBe(0);
  });
});
