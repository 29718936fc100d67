import type { Benchmark } from '../../harness/benchmark.js';
import { interleaved } from '../../harness/rounds.js';
import { median, ratioOf, seriesOf, sum } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import { throughProxy, type RoundTrips } from '../jobs/delay-proxy.js';
import { machineMs } from '../jobs/member.js';
import {
  onPostgres,
  startProcesses,
  stopProcesses,
  withQueues,
  type PostgresProcess,
} from '../jobs/postgres-process.js';
import type { Subject } from '../servers/subject.js';
import { withPort } from './fleet.benchmark.js';
import { inNewDatabase } from './jobs.benchmark.js';

const PRODUCERS = 8;
const ROUND_TRIP_MS = 20;
const ONE = 'one producer';
const MANY = `${PRODUCERS} producers on ${PRODUCERS} queues`;
const COLUMNS = { 'adds/s': 'perSecond', 'add p50 ms': 'p50Ms', 'round trip ms': 'loadedRoundTripMs' } as const;

interface Figures extends RoundTrips {
  readonly perSecond: number;
  /** That of the median producer. */
  readonly p50Ms: number;
}

/** Each producer process adds one job at a time to a queue of its own. */
export function jobProducers(subjects: readonly Subject[]): Benchmark {
  return {
    name: 'job-producers',
    description: 'queues on PostgreSQL do not wait for each other',

    measure: onPostgres(subjects, async (bench, port) => {
      const producers = await startProcesses(bench, PRODUCERS);
      const rounds = await interleaved(bench.scale.rounds, 'job-producers', {
        [ONE]: () => figuresOf(bench, port, producers.slice(0, 1)),
        [MANY]: () => figuresOf(bench, port, producers),
      });
      await stopProcesses(producers);
      const rows = Object.entries(rounds).map(([name, results]) => [
        name,
        ...Object.values(COLUMNS).map((figure) => seriesOf(results, (figures) => figures[figure])),
      ]);
      const measured = ratioOf(rounds[MANY], rounds[ONE], ({ perSecond }) => perSecond);
      return {
        tables: [{ columns: [`${ROUND_TRIP_MS} ms round trip`, ...Object.keys(COLUMNS)], rows }],
        targets: [{ label: `adds/s of ${MANY} / ${ONE}`, measured, rule: { atLeast: 6 } }],
      };
    }),
  };
}

async function figuresOf(bench: Workbench, port: number, producers: readonly PostgresProcess[]): Promise<Figures> {
  const { warmUpMs, measureMs } = bench.scale;
  const add = async () => {
    const startMs = machineMs();
    const all = await Promise.all(producers.map((producer) => producer.call('addFor', warmUpMs, measureMs, {})));
    const [perSecond, p50Ms] = [sum(all.map((one) => one.perSecond)), median(all.map((one) => one.p50Ms))];
    return [{ perSecond, p50Ms, period: { startMs, endMs: machineMs() } }];
  };
  const [figures] = await inNewDatabase(port, (url) =>
    throughProxy(bench, ROUND_TRIP_MS, port, (proxyPort) =>
      withQueues(producers, withPort(url, proxyPort), add, (index) => `bench-${index}`),
    ),
  );
  return figures as Figures;
}
