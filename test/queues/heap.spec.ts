import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { ErrorCode } from '../../src/foundation/core/index.js';
import { DEFAULT_LIMITS, type NewJob } from '../../src/jobs/queues/model/index.js';
import { Replay } from '../../src/jobs/queues/store/log/index.js';
import { heapAfterCollection } from '../support/heap.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { smallHeaps } from './support/small-heap.js';
import { finishOf, newJob, QUEUE, ScriptedLog, TAKER, TestStore } from './support/store-fixture.js';

const newDirectory = temporaryDirectories();
const { start, finish } = smallHeaps('--no-experimental-sqlite');
const LIMIT = { code: ErrorCode.QUEUE_LIMIT };
const TEXT = '"a text that is too long to stay in its row"';

afterEach(() => void jest.restoreAllMocks());

const times = <Item>(count: number, make: (n: number) => Item): Item[] =>
  Array.from({ length: count }, (_, n) => make(n));
const add = (store: TestStore, count: number, more = (_n: number): Partial<NewJob> => ({})) =>
  store.call(
    'addJobs',
    QUEUE,
    times(count, (n) => newJob('job', TEXT, more(n))),
  );

async function runOne({ work }: TestStore, logLines: number, isKept = true): Promise<boolean> {
  const { job } = await work('take', QUEUE, TAKER);
  if (job === undefined) return false;
  await Promise.all(times(logLines, () => work('addLog', QUEUE, job.id, TEXT, 0)));
  await work('complete', QUEUE, finishOf(job.id, isKept), TEXT);
  return true;
}

describe('the rows in memory', () => {
  const COUNT = 20_000;
  const run = (logLines: number) => async (store: TestStore) => {
    await add(store, COUNT);
    await Promise.all(times(COUNT, () => runOne(store, logLines)));
  };
  const deduplicated = (n: number) => ({ id: `order-${n}-`.padEnd(36, 'x'), deduplication: { id: `key-${n}` } });

  it.each<[string, (store: TestStore) => Promise<unknown>]>([
    ['waiting jobs', (store) => add(store, COUNT)],
    ['finished jobs', run(0)],
    ['jobs with logs', run(3)],
    ['jobs with long ids and keys', (store) => add(store, COUNT, deduplicated)],
    ['jobs in groups of their own', (store) => add(store, COUNT, (n) => ({ group: `group-${n}` }))],
    [
      'empty queues',
      ({ call }) => Promise.all(times(COUNT / 4, (n) => call('setMeta', `bull:${n}`, { a: '1', b: '2' }))),
    ],
  ])('take what the store estimates, or somewhat less, for %s', async (_, fill) => {
    const log = new ScriptedLog();
    const store = await TestStore.open(log);
    await fill(store);
    await store.close();
    const before = heapAfterCollection();
    const replay = new Replay(log, console);
    await replay.readOn();
    const ratio = (heapAfterCollection() - before) / replay.state.heapBytes;
    expect([ratio > 0.5, ratio < 1.15, store.logged, ratio]).toEqual([true, true, [], expect.anything()]);
  });

  it('cause a warning, refuse adds, lose log lines and stop takes, in that order, and still open', async () => {
    const [log, heapBytes] = [new ScriptedLog(), 2_000_000];
    let store = await TestStore.open(log, false, { heapBytes });
    let added = 0;
    const refusal = await (async () => {
      for (; ; added += 20) await add(store, 20);
    })().catch((error: unknown) => error);
    expect(refusal).toMatchObject({ ...LIMIT, message: expect.stringContaining('--max-old-space-size') });
    expect(store.logged).toEqual([expect.stringContaining('adds will be refused')]);
    expect((await store.call('diagnose', '')).memoryUse).toBeCloseTo(1, 1);
    await expect(
      store.call('setMeta', 'bull:new', Object.fromEntries(times(50, (n) => [n, '1']))),
    ).rejects.toMatchObject(LIMIT);

    let finished = 0;
    while (await runOne(store, 3)) finished += 1;
    const effects = store.logged.map((line) => line.split('; ')[1]);
    expect(effects.slice(1)).toEqual([
      'adds are refused',
      'adds are refused, and the lines of job.log() are dropped',
      'adds are refused, and queues that do not remove their finished jobs slow down',
    ]);
    expect([finished > 100, await store.call('count', QUEUE, ['waiting'])]).toEqual([true, [added - finished]]);

    await store.close();
    await expect(TestStore.open(log, false, { heapBytes: heapBytes / 2 })).rejects.toMatchObject(LIMIT);
    store = await TestStore.open(log, false, { heapBytes });
    expect(await store.call('clean', QUEUE, 'completed', Date.now(), 0)).toHaveLength(finished);
    while (await runOne(store, 0, false));
    await add(store, 20);
    await store.close();
  });

  it('do not stop the jobs that would free them: retries, and queues that remove finished jobs', async () => {
    let now = Date.now();
    jest.spyOn(Date, 'now').mockImplementation(() => now);
    const store = await TestStore.open(new ScriptedLog(), false, { heapBytes: 2_000_000 });
    const other = 'bull:other';
    const take = async (queue: string) => (await store.work('take', queue, TAKER)).job;
    await store.call('addJobs', other, [newJob('job', '1'), newJob('job', '2')]);
    await add(store, 1_200, (n) => ({ group: `group-${n % 3}` }));
    const failure = { fromMs: now, delayMs: 60_000, countsAsAttempt: true, next: undefined };
    for (let job = await take(QUEUE); job; job = await take(QUEUE))
      await store.work('delayActive', QUEUE, job.id, TAKER.token, failure);
    expect([store.store.state.starts, (await store.call('count', QUEUE, ['waiting']))[0] > 0]).toEqual(['few', true]);

    expect([(await take(other))?.id, await take(other)]).toEqual(['1', undefined]);
    expect(await store.work('complete', other, finishOf('1', false, TAKER), '0')).toMatchObject({ job: { id: '2' } });
    now += 60_000;
    // This start begins a pause, during which only retries run.
    await store.work('delayActive', QUEUE, (await take(QUEUE)).id, TAKER.token, failure);
    let finished = 0;
    while (await runOne(store, 0, false)) finished += 1;
    expect([finished, store.store.state.starts]).toEqual([1_200, 'all']);
    await store.close();
  });

  it('are few for an empty queue that has run a thousand jobs, and its events are whole', async () => {
    const store = await TestStore.open(new ScriptedLog());
    for (let left = 1_000; left > 0; left -= 1) {
      await add(store, 1);
      await runOne(store, 0, false);
    }
    expect(store.store.state.heapBytes).toBeLessThan(50_000);
    const { events } = await store.call('readEvents', QUEUE, [0, 0]);
    const completed = events.filter((event) => event[3] === 'completed').map((event) => Number(event[5]));
    expect(completed).toEqual(times(1_000, (n) => n + 1));
    const [ms, seq] = events[1_234];
    expect((await store.call('readEvents', QUEUE, [ms, seq])).events).toEqual(events.slice(1_235));
    await store.close();
  });
});

describe('maxQueues', () => {
  it('counts only the queues that hold jobs', async () => {
    const store = await TestStore.open(new ScriptedLog());
    const call = store.store.client({ limits: { ...DEFAULT_LIMITS, maxQueues: 2 } });
    const addTo = (queue: string) => call('addJobs', queue, [newJob('job', '1')]);
    for (const queue of times(5, (n) => `bull:${n}`)) await call('setMeta', queue, { version: '1' });
    await Promise.all([addTo('bull:0'), addTo('bull:new'), addTo('bull:0')]);
    await expect(addTo('bull:1')).rejects.toMatchObject(LIMIT);
    await call('drain', 'bull:0', true);
    await addTo('bull:1');
    await store.close();
  });
});

describe('a long drain or clean', () => {
  it('takes several appends, spares later jobs, and is not run again by a repeat', async () => {
    const log = new ScriptedLog();
    const store = await TestStore.open(log);
    let seq = 1;
    const callId = () => ({ client: 'client', seq, floor: 0 });
    const call = store.store.client({ limits: DEFAULT_LIMITS, callId });
    await add(store, 2_200);
    const { appendCount } = log;
    const [, later] = await Promise.all([call('drain', QUEUE, true), add(store, 1_200)]);
    expect(log.appendCount - appendCount).toBe(3);
    await call('drain', QUEUE, true);
    expect(await store.call('count', QUEUE, ['waiting'])).toEqual([1_200]);

    seq = 2;
    const clean = () => call('clean', QUEUE, 'waiting', Date.now(), 1_100);
    expect([await clean(), await clean()]).toEqual([later.slice(0, 1_100), later.slice(0, 1_100)]);
    expect(await store.call('count', QUEUE, ['waiting'])).toEqual([100]);
    await store.close();
  });
});

describe('a process with a small heap and no node:sqlite', () => {
  it('is refused before it dies, and opens again, and a smaller one says so or uses a larger owner', async () => {
    const dir = await newDirectory();
    const filled = await finish(128, 'fill', dir);
    const [, jobs] = /refused with MMMQ_QUEUE_LIMIT after (\d+) jobs/.exec(filled.output);
    expect([Number(jobs) > 20_000, filled.errors]).toEqual([true, expect.stringContaining('adds will be refused')]);

    expect((await finish(56, 'add', dir)).output).toMatch(/rejected with MMMQ_QUEUE_LIMIT .*do not fit this process/);
    const owner = start(128, 'serve', dir);
    await owner.printed(new RegExp(`serving ${jobs}\n`));
    expect((await finish(56, 'add', dir)).output).toBe(`found ${jobs}\nadded ${Number(jobs) + 1}\n`);
  });
});
