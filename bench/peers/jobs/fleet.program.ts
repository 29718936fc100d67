import { createHistogram } from 'node:perf_hooks';
import { setTimeout } from 'node:timers/promises';
import { Pool } from 'pg';
import { serveCalls } from '../../harness/called-program.js';
import { programInput } from '../../harness/program.js';
import { onEachStep } from './database-work.js';
import {
  ADD_LOOPS,
  ADD_PAUSE_MS,
  JOB_MS,
  WORKER_CONCURRENCY,
  type Add,
  type FleetCalls,
  type FleetInput,
  type Period,
  type Start,
} from './fleet.js';
import { exitWith, openLibrary } from './library.js';
import { machineMs } from './member.js';

const { system, keepsJobs } = programInput<FleetInput>();
const library = await openLibrary(system, keepsJobs);
const starts: Start[] = [];
const completionTimes: number[] = [];
const stepTimes: number[] = [];
const adds: Add[] = [];
let stop = new AbortController();
let transactions: Pool | undefined;
let loops: Promise<unknown> | undefined;
let onCompleted: (() => void) | undefined;

onEachStep(() => stepTimes.push(machineMs()));

async function addInTransaction(pool: Pool): Promise<string> {
  const client = await pool.connect();
  await client.query('BEGIN');
  const id = (await library.addIn?.(client)) ?? exitWith('this system cannot add a job in a transaction');
  await client.query('COMMIT');
  client.release();
  return id;
}

async function addUntilStopped(pool: Pool | undefined, pauseMs: number): Promise<void> {
  while (!stop.signal.aborted) {
    const startMs = machineMs();
    const id = await (pool === undefined ? library.add() : addInTransaction(pool));
    adds.push({ id, startMs, endMs: machineMs() });
    if (pauseMs > 0) await setTimeout(pauseMs);
  }
}

function countIn({ startMs, endMs }: Period, times: readonly number[]): number {
  return times.filter((ms) => ms >= startMs && ms < endMs).length;
}

serveCalls<FleetCalls>({
  async work() {
    await library.work({
      concurrency: WORKER_CONCURRENCY,
      processor(id) {
        starts.push([id, machineMs()]);
        return setTimeout(JOB_MS);
      },
      onCompleted() {
        completionTimes.push(machineMs());
        onCompleted?.();
      },
    });
  },
  block: (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms),
  completedIn: (period) => countIn(period, completionTimes),
  stepsIn: (period) => countIn(period, stepTimes),
  takeStarts: () => starts.splice(0),
  setResting: (isResting) => library.setResting?.(isResting),
  async runOneAtATime(count) {
    for (let done = 0; done < count; done += 1)
      await Promise.all([new Promise<void>((resolve) => (onCompleted = resolve)), library.add()]);
  },

  addOne: library.add,
  async addDelayed(count) {
    for (let added = 0; added < count; added += 1) await library.addDelayed?.();
  },
  startAdding({ transactionUrl, loops: { count, pauseMs } = { count: ADD_LOOPS, pauseMs: ADD_PAUSE_MS } }) {
    // Its connections stay open while other fleets are measured.
    if (transactionUrl)
      transactions ??= new Pool({ connectionString: transactionUrl, max: count, idleTimeoutMillis: 0 });
    stop = new AbortController();
    loops = Promise.all(Array.from({ length: count }, () => addUntilStopped(transactions, pauseMs)));
  },
  async stopAdding() {
    stop.abort();
    await loops;
  },
  addsIn(period) {
    const histogram = createHistogram();
    for (const { startMs, endMs } of adds)
      if (endMs >= period.startMs && startMs < period.endMs) histogram.record(Math.ceil((endMs - startMs) * 1e6));
    const endTimes = adds.map(({ endMs }) => endMs);
    return {
      addsPerSecond: (countIn(period, endTimes) / (period.endMs - period.startMs)) * 1_000,
      p50Ms: histogram.percentile(50) / 1e6,
      p99Ms: histogram.percentile(99) / 1e6,
      p999Ms: histogram.percentile(99.9) / 1e6,
      maxMs: histogram.max / 1e6,
    };
  },
  takeAdds: () => adds.splice(0),
});
