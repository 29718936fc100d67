import { setTimeout } from 'node:timers/promises';
import type { Client } from 'pg';
import type { Benchmark, Results, Target } from '../../harness/benchmark.js';
import { withClient } from '../../harness/postgres.js';
import { median, percentile, sum } from '../../harness/statistics.js';
import type { Period } from '../jobs/fleet.js';
import { completionOf, machineMs } from '../jobs/member.js';
import {
  onPostgres,
  SCHEMA,
  SOAK_PER_SECOND,
  startProcess,
  startProcesses,
  stopProcesses,
  withQueues,
  type PostgresProcess,
} from '../jobs/postgres-process.js';
import type { PeerOptions } from '../options.js';
import type { Subject } from '../servers/subject.js';
import { inNewDatabase } from './jobs.benchmark.js';

const WORKERS = 2;
const WINDOWS = 15;
const THIRD = WINDOWS / 3;
const FIFTH = WINDOWS / 5;
const LISTED_TABLES = ['job_rows', 'job_notes', 'job_queues', 'job_receipts'];
const TABLE_SIZES = `SELECT relname AS name, pg_total_relation_size(oid)::float8 / 1e6 AS mb FROM pg_class
  WHERE relnamespace = '${SCHEMA}'::regnamespace AND relkind = 'r' AND starts_with(relname, 'job_')`;

interface Window extends Period {
  readonly hasSnapshot: boolean;
  /** The size of each job table with its indexes, at the end of the window. */
  readonly tableMb: Readonly<Record<string, number>>;
}

type Figures = Window & Readonly<Record<(typeof COLUMNS)[keyof typeof COLUMNS], number>>;

const COLUMNS = {
  'jobs/s': 'perSecond',
  'add p50 ms': 'addP50Ms',
  'add p99 ms': 'addP99Ms',
  'add to processor p50 ms': 'startP50Ms',
  'all job tables MB': 'totalMb',
} as const;

/** One run, in which an old snapshot keeps vacuum from removing dead rows during the middle third. */
export function jobSoak(subjects: readonly Subject[], { soakSeconds }: PeerOptions): Benchmark {
  return {
    name: 'job-soak',
    description: `at ${SOAK_PER_SECOND} jobs per second on PostgreSQL, latency stays flat and the tables level off`,

    measure: onPostgres(subjects, async (bench, port) => {
      const windowMs = ((soakSeconds ?? bench.scale.postgresJobs.soakSeconds) * 1_000) / WINDOWS;
      const [producer, workers] = await Promise.all([startProcess(bench), startProcesses(bench, WORKERS)]);
      const figures = await inNewDatabase(port, (url) =>
        withQueues([producer, ...workers], url, () => soak(url, producer, workers, windowMs)),
      );
      await stopProcesses([producer, ...workers]);
      return resultsOf(figures, windowMs);
    }),
  };
}

async function soak(
  url: string,
  producer: PostgresProcess,
  workers: readonly PostgresProcess[],
  windowMs: number,
): Promise<Figures[]> {
  await Promise.all(workers.map((worker) => worker.call('work', {})));
  await producer.call('startAdding');
  const windows = await withClient(url, (snapshot) => observe(url, snapshot, windowMs));
  const adds = await producer.call('stopAdding');
  await completionOf(workers, adds.length);
  const starts = new Map((await Promise.all(workers.map((worker) => worker.call('starts')))).flat());
  const lost = adds.find(({ id }) => !starts.has(id));
  if (lost !== undefined) throw new Error(`the job ${lost.id} was added and did not run`);

  return windows.map((window) => {
    const isInside = (ms: number): boolean => ms >= window.startMs && ms < window.endMs;
    const added = adds.filter(({ startMs }) => isInside(startMs));
    const addMs = added.map(({ startMs, endMs }) => endMs - startMs);
    const waitMs = added.flatMap(({ id, isDelayed, startMs }) => (isDelayed ? [] : [Number(starts.get(id)) - startMs]));
    return {
      ...window,
      perSecond: ([...starts.values()].filter(isInside).length / (window.endMs - window.startMs)) * 1_000,
      addP50Ms: percentile(addMs, 50),
      addP99Ms: percentile(addMs, 99),
      startP50Ms: percentile(waitMs, 50),
      totalMb: sum(Object.values(window.tableMb)),
    };
  });
}

async function observe(url: string, snapshot: Client, windowMs: number): Promise<Window[]> {
  const windows: Window[] = [];
  const firstMs = machineMs();
  for (let index = 0; index < WINDOWS; index += 1) {
    console.error(`  job-soak: window ${index + 1} of ${WINDOWS}`);
    // The first query takes the snapshot.
    if (index === THIRD) await snapshot.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
    if (index === 2 * THIRD) await snapshot.query('COMMIT');
    const [startMs, endMs] = [firstMs + index * windowMs, firstMs + (index + 1) * windowMs];
    await setTimeout(Math.max(0, endMs - machineMs()));
    const { rows } = await withClient(url, (client) => client.query<{ name: string; mb: number }>(TABLE_SIZES));
    const tableMb = Object.fromEntries(rows.map(({ name, mb }) => [name, mb]));
    windows.push({ startMs, endMs, hasSnapshot: index >= THIRD && index < 2 * THIRD, tableMb });
  }
  return windows;
}

function resultsOf(windows: readonly Figures[], windowMs: number): Results {
  const rows = windows.map((figures, index) => [
    `${Number((((index + 1) * windowMs) / 1_000).toFixed(1))} s${figures.hasSnapshot ? ', old snapshot' : ''}`,
    ...Object.values(COLUMNS).map((figure) => [figures[figure]]),
    ...LISTED_TABLES.map((table) => [figures.tableMb[table] ?? 0]),
  ]);
  /** Compares the last fifth with the fifth that ends before the window `end`. */
  const growth = (column: keyof typeof COLUMNS, end: number, what: string, atMost: number): Target => {
    const values = windows.map((figures) => figures[COLUMNS[column]]);
    const measured = [median(values.slice(-FIFTH)) / median(values.slice(end - FIFTH, end))];
    return { label: `${column}: last fifth / ${what}`, measured, rule: { atMost } };
  };
  return {
    tables: [{ columns: ['until', ...Object.keys(COLUMNS), ...LISTED_TABLES], rows }],
    targets: [
      ...(['add p50 ms', 'add p99 ms', 'add to processor p50 ms'] as const).map((column) =>
        growth(column, THIRD, 'the fifth before the snapshot', 1.5),
      ),
      growth('all job tables MB', WINDOWS - FIFTH, 'the fifth before it', 1.1),
    ],
  };
}
