import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { below, seededRandom } from '../crash/seeded-random.js';
import { finishOf, newJob, ScriptedLog, TestStore } from './support/store-fixture.js';

/* Workers of two queues in simulated time. Some jobs are slow, and some end the process. */

/** With the seeds 47, 73 and 176, a neighbour meets several fatal jobs unless it waits for the other suspects. */
const SEEDS = [
  47,
  73,
  176,
  ...Array.from({ length: Number(process.env['MMMQ_QUEUE_RUNS'] ?? 10) }, (_, index) => index + 1),
];
const QUEUES = ['bull:a', 'bull:b'];
const CONCURRENCY = 3;
const DURATIONS_MS = [10, 500, 4_000, 30_000, 300_000];
const TAKER = { token: 'worker', lockMs: 1e12 };
const MAX_LIVES = 40;

interface Running {
  readonly queue: string;
  readonly id: string;
  readonly isFatal: boolean;
  readonly endsAt: number;
}

let nowMs = 0;

/** Runs jobs until none is left, or one kills the process. @returns whether none is left */
async function live({ work }: TestStore, failed: string[]): Promise<boolean> {
  const running: Running[] = [];
  for (const queue of QUEUES) await work('recoverStalled', queue, 1);
  // Jobs may be held for a few seconds while none runs.
  const heldUntilMs = nowMs + 3_000;
  for (;;) {
    // A failure or a take in one queue can let a job of the other start.
    for (const queue of [...QUEUES, ...QUEUES])
      while (running.filter((each) => each.queue === queue).length < CONCURRENCY) {
        const { job } = await work('take', queue, TAKER);
        if (job === undefined) break;
        if (job.deferredFailure === undefined) {
          running.push({ queue, id: job.id, isFatal: job.name === 'fatal', endsAt: nowMs + Number(job.data) });
          continue;
        }
        failed.push(job.name);
        await work('fail', queue, finishOf(job.id, true), { failedReason: job.deferredFailure }, 1);
      }
    const [next] = running.sort((a, b) => a.endsAt - b.endsAt);
    if (next === undefined && nowMs >= heldUntilMs) return true;
    if (next === undefined) {
      nowMs = heldUntilMs;
      continue;
    }
    // A worker with a free slot looks again at least this often.
    nowMs = Math.min(next.endsAt, nowMs + 10_000);
    if (nowMs < next.endsAt) continue;
    if (next.isFatal) return false;
    running.shift();
    await work('complete', next.queue, finishOf(next.id, true), 'null');
  }
}

afterEach(() => void jest.restoreAllMocks());

describe('jobs that kill the process', () => {
  it.each(SEEDS)('fail, and their neighbours complete however slow they are (seed %i)', async (seed) => {
    const [random, log, failed] = [seededRandom(seed), new ScriptedLog(), [] as string[]];
    nowMs = 1_800_000_000_000;
    jest.spyOn(Date, 'now').mockImplementation(() => nowMs);
    const names = Array.from({ length: 24 }, (_, n) => (n === 3 || random() < 0.1 ? 'fatal' : 'neighbour'));
    let store = await TestStore.open(log);
    for (const name of names) {
      const job = newJob(name, String(DURATIONS_MS[below(random, DURATIONS_MS.length)]));
      await store.call('addJobs', QUEUES[below(random, 2)], [{ ...job, priority: below(random, 4) === 0 ? 1 : 0 }]);
    }
    for (let lives = 1; !(await live(store, failed)) && lives < MAX_LIVES; lives += 1) {
      await store.close();
      store = await TestStore.open(log);
    }
    const counts = await Promise.all(QUEUES.map((queue) => store.call('count', queue, ['completed'])));
    await store.close();
    expect(failed).toEqual(names.filter((name) => name === 'fatal'));
    expect(counts[0][0] + counts[1][0]).toBe(names.length - failed.length);
  });

  it('hold up other queues only briefly if their own queue has no worker', async () => {
    const log = new ScriptedLog();
    nowMs = 1_800_000_000_000;
    jest.spyOn(Date, 'now').mockImplementation(() => nowMs);
    let store = await TestStore.open(log);
    for (const queue of QUEUES) await store.call('addJobs', queue, [newJob('job', '0')]);
    for (let crashes = 0; crashes < 2; crashes += 1) {
      await store.work('recoverStalled', QUEUES[0], 5);
      await store.work('take', QUEUES[0], TAKER);
      await store.close();
      store = await TestStore.open(log);
    }
    expect(await store.work('take', QUEUES[1], TAKER)).toEqual({});
    nowMs += 10_000;
    expect(await store.work('take', QUEUES[1], TAKER)).toMatchObject({ job: { name: 'job' } });
    await store.close();
  });
});

describe('long jobs that deploys have killed', () => {
  const [EXPORTS, MAIL] = ['bull:exports', 'bull:mail'];

  /** Each deploy interrupts three exports, and the last one a mail too. */
  async function afterDeploys(count: number): Promise<TestStore> {
    const log = new ScriptedLog();
    nowMs = 1_800_000_000_000;
    jest.spyOn(Date, 'now').mockImplementation(() => nowMs);
    let store = await TestStore.open(log);
    for (const queue of [EXPORTS, MAIL])
      await store.call('addJobs', queue, [newJob('a', '0'), newJob('b', '0'), newJob('c', '0')]);
    for (let deploy = 1; deploy <= count; deploy += 1) {
      for (let started = 0; started < 3; nowMs += 10_000)
        if ((await store.work('take', EXPORTS, TAKER)).job !== undefined) started += 1;
      if (deploy === count) await store.work('take', MAIL, TAKER);
      await store.close();
      store = await TestStore.open(log);
      for (const queue of [EXPORTS, MAIL]) await store.work('recoverStalled', queue, 1);
    }
    return store;
  }

  it.each([1, 2, 3, 4])('hold up another queue for three seconds at most, after %i deploys', async (count) => {
    const store = await afterDeploys(count);
    // The application takes a while to start its workers.
    nowMs += 20_000;
    await store.work('take', EXPORTS, TAKER);
    nowMs += 3_000;
    await store.work('take', EXPORTS, TAKER);
    const mails = await Promise.all([1, 2, 3].map(() => store.work('take', MAIL, TAKER)));
    await store.close();
    expect(mails.map(({ job }) => job?.name)).toEqual(['a', 'b', 'c']);
  });

  it('are named in the log and counted in the summary', async () => {
    const store = await afterDeploys(2);
    const summaries = await store.call('summarize', '');
    await store.close();
    expect(summaries.map(({ name, suspects }) => `${name} ${suspects}`)).toEqual([`${EXPORTS} 3`, `${MAIL} 0`]);
    expect(store.logged).toEqual([expect.stringMatching(/"1" of bull:exports.*other queues wait up to 3 s/)]);
  });

  it('are not named again by a store that opens without another crash', async () => {
    const store = await afterDeploys(2);
    await store.close();
    const next = await TestStore.open(store.log);
    await next.close();
    expect([store.logged.length, next.logged]).toEqual([1, []]);
  });
});
