import { setTimeout } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { WaitEnd } from '../../src/common/async/index.js';
import { ErrorCode } from '../../src/core/index.js';
import { Database } from '../../src/engines/postgres/database.js';
import type { Statement } from '../../src/engines/postgres/pipeline.js';
import { EntryCache } from '../../src/engines/postgres/queues/entry-cache.js';
import { newSchemaName, sql, untilTrue } from '../support/postgres-engine.js';
import { POSTGRES_RESTORES } from '../support/postgres-restores.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { type Node, postgresNodes, withoutFollowing } from './support/postgres-nodes.js';
import { dump, finishOf, newJob, QUEUE, replayOf, TAKER } from './support/store-fixture.js';

const DAY_MS = 86_400_000;
const openNode = postgresNodes();
const newDirectory = temporaryDirectories();
let server: PostgresServer;
let url: string;
let schema: string;

beforeAll(async () => {
  server = await PostgresServer.start();
  url = await server.createDatabase();
});
beforeEach(() => void (schema = newSchemaName()));
afterEach(() => void jest.restoreAllMocks());
afterAll(() => server.stop());

const open = (): Promise<Node> => openNode(url, schema);
/** Such a node learns of the others only through its own calls. */
const openDeaf = (): Promise<Node> => withoutFollowing(open);
const dataOf = (name: string, bytes = 100): string => JSON.stringify(name.padEnd(bytes, '.'));
const add = async ({ call }: Node, name: string, bytes?: number): Promise<unknown> =>
  (await call('addJobs', QUEUE, [newJob(name, dataOf(name, bytes))]))[0];
const waiting = async ({ call }: Node): Promise<string[]> => {
  const [ids = []] = await call('listIds', QUEUE, ['waiting'], 0, -1, true);
  return (await call('getJobs', QUEUE, ids)).map((job) => (JSON.parse(job?.data ?? '') as string).replaceAll('.', ''));
};

/** Replaces the next append's round trip. `send` makes it. */
function interceptAppend(replace: (send: () => Promise<unknown>) => Promise<never>): void {
  const { transaction } = Database.prototype;
  const spy = jest.spyOn(Database.prototype, 'transaction');
  spy.mockImplementation(function (this: Database, statements: readonly Statement[], options) {
    const send = () => transaction.call(this, statements, options);
    if (statements[0]?.text.includes('append_queues') !== true) return send();
    spy.mockRestore();
    return replace(send);
  });
}

describe('nodes on one log', () => {
  it('show a job that another has acknowledged to the next read and the next take', async () => {
    const [a, b, c] = [await open(), await openDeaf(), await openDeaf()];
    await add(a, 'one');
    expect(await waiting(b)).toEqual(['one']);
    expect((await c.work('take', QUEUE, TAKER)).job?.id).toBe('1');
    expect(await b.work('take', QUEUE, TAKER)).toEqual({});
  });

  it('wake an idle worker and an event reader, also after their connections were ended', async () => {
    const [a, b] = [await open(), await open()];
    for (const name of ['one', 'two']) {
      const [end, after] = [new WaitEnd(), await b.call('lastEventId', QUEUE)];
      const waits = [b.store.waitForWork(QUEUE, DAY_MS, end), b.store.waitForEvents(QUEUE, after, DAY_MS, end)];
      await add(a, name);
      await Promise.all(waits);
      expect((await b.work('take', QUEUE, TAKER)).job?.name).toBe(name);
      await sql(
        url,
        `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE datname = current_database() AND pid <> pg_backend_pid()`,
      );
    }
  });

  it('give each job to one worker, and agree on the state, while all of them compact', async () => {
    const nodes = [await open(), await open(), await openDeaf()];
    const [added, taken] = [[] as string[], [] as string[]];
    const work = async (node: Node, lane: string): Promise<void> => {
      for (let n = 0; n < 25; n += 1) {
        added.push(dataOf(`${lane}-${n}`, 3_000));
        await add(node, `${lane}-${n}`, 3_000);
        const { job } = n % 5 === 0 ? {} : await node.work('take', QUEUE, TAKER);
        if (job === undefined) continue;
        taken.push(job.data);
        await node.work('complete', QUEUE, finishOf(job.id, n % 2 === 0), dataOf('result'));
      }
    };
    const over = new WaitEnd();
    const compacting = nodes.map(async ({ store }) => {
      do await store.compact().then(() => setTimeout(20));
      while (!over.aborted);
    });
    await Promise.all(nodes.flatMap((node, index) => [0, 1, 2].map((lane) => work(node, `${index}-${lane}`))));
    over.end();
    await Promise.all(compacting);

    const fresh = await open();
    const left = (await waiting(fresh)).map((name) => dataOf(name, 3_000));
    expect([...taken, ...left].toSorted()).toEqual(added.toSorted());
    expect(fresh.log.firstOffset).toBeGreaterThan(0);
    for (const node of nodes) {
      await node.call('getMeta', QUEUE);
      expect([node.heldBy, node.logged, node.problems]).toEqual([[], [], []]);
      expect(dump(node.store.state)).toEqual(dump(await replayOf(node.log)));
    }
  });

  it('read data that another has moved and trimmed', async () => {
    const a = await open();
    await add(a, 'one', 1_000);
    const [reader, taker] = [await openDeaf(), await openDeaf()];
    // They have the row, and no longer the entry.
    for (const { log } of [reader, taker]) jest.spyOn(log['cache'], 'read').mockReturnValueOnce([]);
    await a.store.compact();
    expect(a.log.firstOffset).toBeGreaterThan(0);
    expect((await reader.call('getJobs', QUEUE, ['1']))[0]?.data).toBe(dataOf('one', 1_000));
    expect((await taker.work('take', QUEUE, TAKER)).job?.data).toBe(dataOf('one', 1_000));
  });

  it('share one request among the reads of neighbouring entries', async () => {
    const a = await open();
    for (const name of ['one', 'two', 'three']) await add(a, name, 1_000);
    const { log } = await openDeaf();
    log['cache'] = new EntryCache();
    const requests = jest.spyOn(log['database'], 'transaction');
    const offsets = Array.from({ length: log.nextOffset }, (_, offset) => offset);
    const entries = await Promise.all(offsets.map((offset) => log.read(offset, { maxCount: 1, maxBytes: 1 })));
    expect([entries.flat().map(({ offset }) => offset), requests.mock.calls.length]).toEqual([offsets, 1]);
  });

  it("read a taken job's data before another can trim it", async () => {
    const a = await open();
    await add(a, 'one', 1_000);
    const b = await openDeaf();
    const read = b.log.read.bind(b.log);
    jest.spyOn(b.log['cache'], 'read').mockReturnValueOnce([]);
    jest.spyOn(b.log, 'read').mockImplementationOnce(async (...args) => {
      await setTimeout(200);
      await a.store.compact();
      return read(...args);
    });
    expect((await b.work('take', QUEUE, TAKER)).job?.data).toBe(dataOf('one', 1_000));
  });

  it('let a slow one append while another never pauses', async () => {
    const [fast, slow] = [await open(), await open()];
    const append = slow.log.appendAt.bind(slow.log);
    jest.spyOn(slow.log, 'appendAt').mockImplementation((...args) => setTimeout(150).then(() => append(...args)));
    const over = new WaitEnd();
    const load = [0, 1].map(async () => {
      do await add(fast, 'fast');
      while (!over.aborted);
    });
    await Promise.all([add(slow, 'slow').finally(() => over.end()), ...load]);
    expect((await waiting(fast)).filter((name) => name === 'slow')).toEqual(['slow']);
  });

  it('reject a call that loses every time, and store nothing of it', async () => {
    const [a, b] = [await openDeaf(), await openDeaf()];
    const append = b.log.appendAt.bind(b.log);
    jest.spyOn(b.log, 'appendAt').mockImplementation(async (...args) => {
      b.log.endTurn();
      await add(a, 'winner');
      return append(...args);
    });
    await expect(add(b, 'loser')).rejects.toMatchObject({ code: ErrorCode.CONFLICT });
    expect(new Set(await waiting(a))).toEqual(new Set(['winner']));
  });

  it('go on when one never uses its turn', async () => {
    const a = await open();
    await sql(url, `SET search_path = ${schema}; SELECT await_queue_turn(300)`);
    expect(await add(a, 'one')).toBe('1');
  });

  it('miss no event after an id that one has read beside a call that it had to undo', async () => {
    const [a, b] = [await openDeaf(), await openDeaf()];
    const jobs = Array.from({ length: 50 }, (_, n) => newJob('job', '0', { id: `id${n}` }));
    await a.call('addJobs', QUEUE, jobs);
    // B's clock is ahead, and its first run emits events that its second does not.
    await b.call('getMeta', QUEUE);
    await a.call('drain', QUEUE, true);
    jest.spyOn(Date, 'now').mockReturnValue(Date.now() + DAY_MS);
    await b.work('take', QUEUE, TAKER);
    const after = await b.call('lastEventId', QUEUE);
    jest.restoreAllMocks();
    await add(a, 'next');
    expect((await b.call('readEvents', QUEUE, after)).events).not.toEqual([]);
  });
});

describe('an append whose result is unknown', () => {
  const lost = new Error('the connection was lost');

  it('is not repeated if it was stored, and its calls get their results', async () => {
    const [a, b] = [await openDeaf(), await openDeaf()];
    await add(a, 'one');
    await add(a, 'two');
    await a.work('take', QUEUE, TAKER);
    interceptAppend((send) =>
      send()
        .then(() => add(b, 'other'))
        .then(() => Promise.reject(lost)),
    );
    const [id, next] = await Promise.all([add(a, 'three'), a.work('complete', QUEUE, finishOf('1', true, TAKER), '1')]);
    expect([id, next.job?.name]).toEqual(['3', 'two']);
    expect(await waiting(a)).toEqual(['three', 'other']);
  });

  it('is repeated if it was not, and cannot arrive later', async () => {
    const a = await openDeaf();
    let sendLate!: () => Promise<unknown>;
    interceptAppend((send) => ((sendLate = send), Promise.reject(lost)));
    const append = a.log.appendAt.bind(a.log);
    jest
      .spyOn(a.log, 'appendAt')
      .mockImplementationOnce(append)
      .mockImplementationOnce((...args) => sendLate().then(() => append(...args)));
    await add(a, 'one');
    expect(await waiting(a)).toEqual(['one']);
  });

  it("is not mistaken for another node's append of the same bytes", async () => {
    const [a, b] = [await openDeaf(), await openDeaf()];
    jest.spyOn(Date, 'now').mockReturnValue(Date.now());
    interceptAppend(() => add(b, 'same').then(() => Promise.reject(lost)));
    await add(a, 'same');
    expect(await waiting(a)).toEqual(['same', 'same']);
  });
});

describe('locks between machines', () => {
  it('survive a node that opens, and one whose clock is ahead', async () => {
    const a = await open();
    await add(a, 'one');
    await a.work('take', QUEUE, TAKER);
    jest.spyOn(Date, 'now').mockReturnValue(Date.now() + DAY_MS);
    expect(await (await open()).work('recoverStalled', QUEUE, 1)).toEqual([]);
    await a.work('complete', QUEUE, finishOf('1', true), '1');
  });

  it("survive a jump of the database's clock", async () => {
    const [a, b] = [await open(), await open()];
    await add(a, 'one');
    await a.work('take', QUEUE, TAKER);
    await b.call('getMeta', QUEUE);
    jest.spyOn(b.log, 'nowMs').mockReturnValue(Date.now() + DAY_MS);
    expect(await b.work('recoverStalled', QUEUE, 1)).toEqual([]);
  });

  it("expire although the holder's clock is ahead, and the holder then cannot finish", async () => {
    const [a, b] = [await openDeaf(), await open()];
    await add(a, 'one');
    jest.spyOn(Date, 'now').mockReturnValue(Date.now() + DAY_MS);
    await a.work('take', QUEUE, { ...TAKER, lockMs: 200 });
    jest.restoreAllMocks();
    await untilTrue(async () => (await b.work('recoverStalled', QUEUE, 1)).length > 0);
    await b.work('take', QUEUE, { ...TAKER, token: 'other' });
    await expect(a.work('complete', QUEUE, finishOf('1', true), '1')).rejects.toMatchObject({ refusal: 'wrong-lock' });
  });
});

describe('a restore', () => {
  it.each(Object.entries(POSTGRES_RESTORES))('is noticed though the log has grown again: %s', async (_, prepare) => {
    const own = await server.createDatabase();
    const a = await openNode(own, schema);
    await add(a, 'old');
    const restore = await prepare({ server, url: own, schema, directory: await newDirectory() });
    await add(a, 'aaa');
    await restore(async (copy) => {
      const other = await openNode(copy, schema);
      for (const name of ['bbb', 'ccc']) await add(other, name);
      await other.close();
    });
    await untilTrue(() => waiting(a).then(Boolean, () => false));
    expect(await waiting(a)).toEqual(['old', 'bbb', 'ccc']);
    expect(a.problems).toEqual([expect.stringContaining('has lost committed changes to jobs')]);
    expect(Number(await add(a, 'new'))).toBeGreaterThan(1_000_000);
  });

  it('from before the first queue leaves empty queues that work', async () => {
    const a = await openDeaf();
    await add(a, 'old');
    await sql(url, `DROP SCHEMA ${schema} CASCADE`);
    await add(a, 'new');
    expect(await waiting(a)).toEqual(['new']);
    expect(a.problems).toEqual([expect.stringContaining('has lost committed changes to jobs')]);
  });
});
