import type { WorkerOptions } from 'bullmq';
import type { Benchmark } from '../../harness/benchmark.js';
import { interleaved } from '../../harness/rounds.js';
import type { PostgresJobSizes } from '../../harness/scale.js';
import { ratioOf, sum, type Series } from '../../harness/statistics.js';
import { completionOf, machineMs, progressOf } from '../jobs/member.js';
import {
  KEPT_JOBS,
  onPostgres,
  startProcesses,
  stopProcesses,
  withQueues,
  type Backlog,
  type PostgresProcess,
} from '../jobs/postgres-process.js';
import type { PeerOptions } from '../options.js';
import type { Subject } from '../servers/subject.js';
import { inNewDatabase } from './jobs.benchmark.js';

const PROCESSES = 6;
const GROUPS = 100;
const REMOVED = { removeOnComplete: true };
/** Longer than a measurement, so every add replaces the same delayed job. */
const DEBOUNCE_MS = 60_000;
/** The unmeasured start of a workload, as a share of its jobs and of its time. */
const LEAD_IN = { jobs: 1 / 4, time: 1 / 2 };
const OURS = 'this build';
const BASELINE = 'baseline';

/** Returns the operations per second. */
type Workload = (processes: readonly PostgresProcess[], sizes: PostgresJobSizes) => Promise<number>;

const WORKLOADS: Readonly<Record<string, Workload>> = {
  'children of one parent': drain({ opts: REMOVED, hasParent: true }),
  'adds of one debounced key': debounce,
  [`jobs in ${GROUPS} groups`]: drain({ opts: REMOVED, groups: GROUPS }),
  'jobs with a rate limit': drain({ opts: REMOVED }, { limiter: { max: 1_000_000, duration: 1_000 } }),
  [`jobs with removeOnComplete: ${KEPT_JOBS}`]: drain({ opts: { removeOnComplete: KEPT_JOBS } }),
};

/** Workloads in which all processes change the same rows. Each measurement has a new database. */
export function jobContention(subjects: readonly Subject[], { baseline }: PeerOptions): Benchmark {
  return {
    name: 'job-contention',
    description: `${PROCESSES} processes that contend for one queue on PostgreSQL are no slower than with the baseline`,

    measure: onPostgres(subjects, async (bench, port) => {
      const builds = Object.entries({
        [OURS]: await startProcesses(bench, PROCESSES),
        ...(baseline !== undefined && { [BASELINE]: await startProcesses(bench, PROCESSES, baseline) }),
      });
      const results: { name: string; ours: Series; theirs: Series | undefined }[] = [];
      for (const [name, workload] of Object.entries(WORKLOADS)) {
        const measurements = builds.map(([build, processes]) => {
          const run = (): Promise<number> => workload(processes, bench.scale.postgresJobs);
          return [build, () => inNewDatabase(port, (url) => withQueues(processes, url, run))] as const;
        });
        const rates = await interleaved(bench.scale.rounds, name, Object.fromEntries(measurements));
        results.push({ name, ours: rates[OURS] ?? [], theirs: rates[BASELINE] });
      }
      await stopProcesses(builds.flatMap(([, processes]) => processes));
      return {
        tables: [
          {
            columns: ['per second', OURS, BASELINE],
            rows: results.map(({ name, ours, theirs }) => [name, ours, theirs]),
          },
        ],
        targets: results.map(({ name, ours, theirs }) => ({
          label: `${name}: ${OURS} / ${BASELINE}`,
          measured: theirs && ratioOf(ours, theirs, (rate) => rate),
          rule: { atLeast: 1 },
        })),
      };
    }),
  };
}

/** Every process is a worker. They run a stored backlog until it is empty or the time is up. */
function drain(backlog: Backlog, options: Pick<WorkerOptions, 'limiter'> = {}): Workload {
  return async (workers, { contended, contendedMs }) => {
    await workers[0]?.call('fill', contended, backlog);
    await Promise.all(workers.map((worker) => worker.call('work', options)));
    // No job is removed before this many have completed.
    if (backlog.opts.removeOnComplete === KEPT_JOBS) await completionOf(workers, KEPT_JOBS);
    const before = await progressOf(workers, contended * LEAD_IN.jobs, contendedMs * LEAD_IN.time);
    const startMs = machineMs();
    const total = contended + (backlog.hasParent === true ? 1 : 0);
    const { completed, lastMs } = await progressOf(workers, total, contendedMs);
    const endMs = completed < total ? machineMs() : lastMs;
    return ((completed - before.completed) / (endMs - startMs)) * 1_000;
  };
}

/** Every process is a producer. */
async function debounce(producers: readonly PostgresProcess[], { contendedMs }: PostgresJobSizes): Promise<number> {
  const opts = { delay: DEBOUNCE_MS, deduplication: { id: 'key', ttl: DEBOUNCE_MS, extend: true, replace: true } };
  const all = await Promise.all(
    producers.map((one) => one.call('addFor', contendedMs * LEAD_IN.time, contendedMs, opts)),
  );
  return sum(all.map(({ perSecond }) => perSecond));
}
