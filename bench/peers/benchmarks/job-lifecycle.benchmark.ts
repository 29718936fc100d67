import type { Benchmark } from '../../harness/benchmark.js';
import { interleaved } from '../../harness/rounds.js';
import { ratioOf, seriesOf } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import { flushAll, withRedis } from '../clients/redis-connection.js';
import {
  type Application,
  startApplication,
  stopApplication,
  type Throughput,
  type Timeouts,
} from '../jobs/application.js';
import type { JobStore } from '../jobs/job-store.js';
import type { Subject } from '../servers/subject.js';
import { syncDisks } from './comparison.js';

const JOB_BYTES = 250;
const HANDLER_MS = 20;
const BATCH_SIZE = 50;
/** Never reached, so only their bookkeeping is measured. */
const TIMEOUTS: Timeouts = { jobTimeoutMs: 60_000, shutdownTimeoutMs: 60_000 };
const MMMQ = 'mmmq';

interface Rates {
  readonly single: number;
  readonly batched: number;
}

/** What `batchProcessor` gains, and what the two timeouts of a worker cost. */
export function jobLifecycle(subjects: readonly Subject[]): Benchmark {
  const redis = subjects.find(({ peer, mode }) => peer === 'BullMQ' && mode === 'synced')?.endpoint.port;
  return {
    name: 'job-lifecycle',
    description: 'batches multiply the rate of a slow handler, and timeouts cost little',

    async measure(bench) {
      const { rounds } = bench.scale;
      const rates = await interleaved<string, Rates>(rounds, 'batches', {
        [MMMQ]: async () => ratesOf(bench, await onDirectory(bench)),
        ...(redis !== undefined && {
          'Redis, appendfsync always': () =>
            ratesOf(bench, { kind: 'redis', port: redis }).finally(() => withRedis(redis, flushAll)),
        }),
      });
      const bulk = await interleaved<'none' | 'both', Throughput>(rounds, 'timeouts', {
        none: () => throughputOf(bench, undefined),
        both: () => throughputOf(bench, TIMEOUTS),
      });
      const gain = ({ single, batched }: Rates): number => batched / single;
      const rate = ({ perSecond }: Throughput): number => perSecond;
      return {
        tables: [
          {
            columns: [`${HANDLER_MS} ms per call`, 'single jobs per second', `batches of ${BATCH_SIZE}`, 'ratio'],
            rows: Object.entries(rates).map(([name, results]) => [
              name,
              seriesOf(results, ({ single }) => single),
              seriesOf(results, ({ batched }) => batched),
              seriesOf(results, gain),
            ]),
          },
          {
            columns: ['empty jobs, by timeouts', 'per second', 'application CPU µs/job'],
            rows: Object.entries(bulk).map(([name, results]) => [
              name,
              seriesOf(results, rate),
              seriesOf(results, ({ cpuMicros }) => cpuMicros),
            ]),
          },
        ],
        targets: [
          { label: 'batches / single calls', measured: seriesOf(rates[MMMQ] ?? [], gain), rule: { atLeast: 20 } },
          {
            label: 'with both timeouts / none',
            measured: ratioOf(bulk.both, bulk.none, rate),
            rule: { atLeast: 0.95 },
          },
        ],
      };
    },
  };
}

async function onDirectory(bench: Workbench): Promise<JobStore> {
  return { kind: 'mmmq', options: { dir: await bench.directory() } };
}

function ratesOf(bench: Workbench, store: JobStore): Promise<Rates> {
  const calls = Math.ceil(bench.scale.jobs.slow / BATCH_SIZE);
  return inApplication(bench, store, undefined, async (application) => ({
    single: await application.call('batchedJobs', calls, HANDLER_MS, 1),
    batched: await application.call('batchedJobs', calls * BATCH_SIZE, HANDLER_MS, BATCH_SIZE),
  }));
}

async function throughputOf(bench: Workbench, timeouts: Timeouts | undefined): Promise<Throughput> {
  return inApplication(bench, await onDirectory(bench), timeouts, (application) =>
    application.call('emptyJobs', bench.scale.jobs.empty, timeouts),
  );
}

async function inApplication<Result>(
  bench: Workbench,
  store: JobStore,
  timeouts: Timeouts | undefined,
  use: (application: Application) => Promise<Result>,
): Promise<Result> {
  await syncDisks();
  const application = await startApplication(bench, { store, jobBytes: JOB_BYTES });
  await application.call('open');
  await application.call('emptyJobs', bench.scale.jobs.warmUp, timeouts);
  const result = await use(application);
  await stopApplication(application);
  return result;
}
