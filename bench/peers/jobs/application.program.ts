import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createHistogram } from 'node:perf_hooks';
import { setTimeout } from 'node:timers/promises';
import { Queue, Worker, type Job, type Processor } from 'bullmq';
import { serveCalls } from '../../harness/called-program.js';
import { timedCount } from '../../harness/measurement.js';
import { programInput } from '../../harness/program.js';
import { BULK_SIZE, CONCURRENCY, type ApplicationCalls, type ApplicationInput } from './application.js';
import { loadMmmq, useStore } from './job-store.js';

const NAME = 'bench';
const TOKEN = 'bench';
const OPTIONS = { removeOnComplete: true };
/** Long enough for a worker to find the queue empty and begin to wait. */
const IDLE_MS = 5;
/** A worker takes its first jobs one at a time, so these completions are not measured. */
const LEAD_IN = 2 * CONCURRENCY;
/** Random, because Redis compresses the strings in a rewritten AOF. */
const TEXT = randomBytes(750_000).toString('base64');

const { store, jobBytes } = programInput<ApplicationInput>();
const connect = await useStore(store);
const textLength = jobBytes - JSON.stringify({ text: '' }).length;
let textOffset = 0;
let queue: Queue;

function nextData(): object {
  textOffset = (textOffset + textLength) % (TEXT.length - textLength);
  return { text: TEXT.slice(textOffset, textOffset + textLength) };
}

function exitWith(error: unknown): never {
  console.error(error);
  process.exit(1);
}

async function fill(count: number): Promise<void> {
  for (let left = count; left > 0; left -= BULK_SIZE) {
    const length = Math.min(left, BULK_SIZE);
    await queue.addBulk(Array.from({ length }, () => ({ name: NAME, data: nextData(), opts: OPTIONS })));
  }
}

/** Runs `use` with a worker that is ready but not running. */
async function withWorker<Result>(
  processor: Processor | null,
  use: (worker: Worker) => Promise<Result>,
  options: object = {},
): Promise<Result> {
  const worker = new Worker(NAME, processor, {
    connection: await connect(),
    concurrency: CONCURRENCY,
    autorun: false,
    ...options,
  });
  worker.on('error', exitWith).on('failed', (_job, error) => exitWith(error));
  await worker.waitUntilReady();
  const result = await use(worker);
  await worker.close();
  return result;
}

async function runUntilIdle(worker: Worker): Promise<void> {
  const drained = once(worker, 'drained');
  worker.run().catch(exitWith);
  await drained;
  await setTimeout(IDLE_MS);
}

/** Resolves with the time at which the worker has completed `count` more jobs. */
function completionOf(worker: Worker, count: number): Promise<number> {
  return new Promise((resolve) => {
    let left = count;
    worker.on('completed', function onCompleted() {
      if ((left -= 1) > 0) return;
      worker.off('completed', onCompleted);
      resolve(performance.now());
    });
  });
}

/** The jobs per second with which a worker runs waiting jobs, after the first `leadIn`. */
async function backlogRate(worker: Worker, leadIn: number, count: number): Promise<number> {
  await fill(leadIn + count);
  const times = Promise.all([completionOf(worker, leadIn), completionOf(worker, leadIn + count)]);
  worker.run().catch(exitWith);
  const [startMs, endMs] = await times;
  return (count / (endMs - startMs)) * 1_000;
}

async function medianMs(count: number, call: () => Promise<unknown>): Promise<number> {
  return (await timedCount(count, call)).p50Ms;
}

serveCalls<ApplicationCalls>({
  async open() {
    queue = new Queue(NAME, { connection: await connect() });
    queue.on('error', exitWith);
    await queue.waitUntilReady();
  },

  emptyJobs: (count, timeouts) =>
    withWorker(
      async () => {},
      async (worker) => {
        await runUntilIdle(worker);
        const cpuBefore = process.cpuUsage();
        const startMs = performance.now();
        const [endMs] = await Promise.all([completionOf(worker, count), fill(count)]);
        const { user, system } = process.cpuUsage(cpuBefore);
        return { perSecond: (count / (endMs - startMs)) * 1_000, cpuMicros: (user + system) / count };
      },
      timeouts,
    ),

  slowJobs: (count, processorMs) =>
    withWorker(
      () => setTimeout(processorMs),
      (worker) => backlogRate(worker, LEAD_IN, count),
    ),

  async batchedJobs(count, handlerMs, size) {
    const { batchProcessor } = await loadMmmq();
    const handler = (jobs: Job[]): Promise<PromiseSettledResult<Job['id']>[]> =>
      setTimeout(handlerMs).then(() => Promise.allSettled(jobs.map(({ id }) => id)));
    const processor = size === 1 ? () => setTimeout(handlerMs) : batchProcessor(handler, { size });
    return withWorker(processor, (worker) => backlogRate(worker, 2 * size, count), { concurrency: size });
  },

  idleJobs(count) {
    const histogram = createHistogram();
    let addedAtMs = 0;
    return withWorker(
      async () => histogram.record(Math.max(1, Math.round((performance.now() - addedAtMs) * 1e6))),
      async (worker) => {
        await runUntilIdle(worker);
        for (let done = 0; done < count; done += 1) {
          const completed = completionOf(worker, 1);
          addedAtMs = performance.now();
          await Promise.all([queue.add(NAME, nextData(), OPTIONS), completed]);
          await setTimeout(IDLE_MS);
        }
        return { p50Ms: histogram.percentile(50) / 1e6, p99Ms: histogram.percentile(99) / 1e6 };
      },
    );
  },

  fill,

  waitingCount: () => queue.getWaitingCount(),

  callTimes: (count) =>
    withWorker(null, async (worker) => {
      const taken: Job[] = [];
      const addMs = await medianMs(count, () => queue.add(NAME, nextData(), OPTIONS));
      const countMs = await medianMs(count, () => queue.getJobCounts());
      const takeMs = await medianMs(count, async () =>
        taken.push((await worker.getNextJob(TOKEN, { block: false })) ?? exitWith('the take found no job')),
      );
      await Promise.all(taken.map((job) => job.moveToCompleted(undefined, TOKEN, false)));
      return { addMs, takeMs, countMs };
    }),

  memoryMb: () => process.memoryUsage.rss() / 1e6,

  close: () => queue.close(),
});
