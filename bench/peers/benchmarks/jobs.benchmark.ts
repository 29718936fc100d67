import type { Benchmark, Results } from '../../harness/benchmark.js';
import { newDatabase, withClient } from '../../harness/postgres.js';
import { interleaved } from '../../harness/rounds.js';
import { ratioOf, seriesOf, type Series } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import { flushAll, withRedis } from '../clients/redis-connection.js';
import { CONCURRENCY, startApplication, stopApplication, type Latency, type Throughput } from '../jobs/application.js';
import type { JobStore } from '../jobs/job-store.js';
import type { Mode, PeerName, Subject } from '../servers/subject.js';
import { syncDisks } from './comparison.js';

const JOB_BYTES = 250;
const PROCESSOR_MS = 20;
const IDEAL_PER_SECOND = (CONCURRENCY * 1_000) / PROCESSOR_MS;
/** PostgreSQL would otherwise take most of the run. */
const POSTGRESQL_SHARE = 1 / 5;

const MMMQ = 'mmmq';
const REDIS = 'Redis in memory';
const SYNCED_REDIS = 'Redis, appendfsync always';
const POSTGRESQL = 'PostgreSQL';
const NOTHING = 'nothing stored';

interface Figures extends Throughput, Latency {
  readonly slowPerSecond: number;
}

type Figure = (figures: Figures) => number;

/** Unmodified BullMQ on mmmq, on its own backends, and on a backend that stores nothing. */
export function jobs(subjects: readonly Subject[]): Benchmark {
  const portOf = (peer: PeerName, mode: Mode): number | undefined =>
    subjects.find((subject) => subject.peer === peer && subject.mode === mode)?.endpoint.port;
  const peers = [
    [REDIS, portOf('BullMQ', 'defaults'), onRedis],
    [SYNCED_REDIS, portOf('BullMQ', 'synced'), onRedis],
    [POSTGRESQL, portOf('PostgreSQL', 'synced'), onPostgreSql],
  ] as const;
  return {
    name: 'jobs',
    description: 'BullMQ is faster on mmmq, which syncs every change, than on Redis and PostgreSQL',

    async measure(bench) {
      const installed = peers.flatMap(([name, port, measure]) =>
        port === undefined ? [] : [[name, () => measure(bench, port)] as const],
      );
      const rounds = await interleaved<string, Figures>(bench.scale.rounds, 'jobs', {
        [MMMQ]: async () => figuresOf(bench, { kind: 'mmmq', options: { dir: await bench.directory() } }),
        ...Object.fromEntries(installed),
        [NOTHING]: () => figuresOf(bench, { kind: 'nothing' }),
      });
      return resultsOf(rounds, bench.scale.jobs.empty);
    },
  };
}

async function onRedis(bench: Workbench, port: number): Promise<Figures> {
  const figures = await figuresOf(bench, { kind: 'redis', port });
  await withRedis(port, flushAll);
  return figures;
}

async function onPostgreSql(bench: Workbench, port: number): Promise<Figures> {
  return inNewDatabase(port, (url) => figuresOf(bench, { kind: 'postgresql', url }, POSTGRESQL_SHARE));
}

export async function inNewDatabase<Result>(port: number, use: (url: string) => Promise<Result>): Promise<Result> {
  const server = `postgresql://bench@127.0.0.1:${port}/postgres`;
  const url = await newDatabase(server);
  const result = await use(url);
  // Otherwise it would be vacuumed while other subjects are measured.
  await withClient(server, (client) => client.query(`DROP DATABASE ${new URL(url).pathname.slice(1)} WITH (FORCE)`));
  return result;
}

/** @param share the part of the jobs that the throughput workloads run. The warm-up is always whole. */
async function figuresOf(bench: Workbench, store: JobStore, share = 1): Promise<Figures> {
  const { warmUp, empty, slow, idle } = bench.scale.jobs;
  await syncDisks();
  const application = await startApplication(bench, { store, jobBytes: JOB_BYTES });
  await application.call('open');
  await application.call('emptyJobs', warmUp);
  const throughput = await application.call('emptyJobs', Math.ceil(empty * share));
  const slowPerSecond = await application.call('slowJobs', Math.ceil(slow * share), PROCESSOR_MS);
  await application.call('idleJobs', Math.ceil(idle / 10));
  const latency = await application.call('idleJobs', idle);
  await stopApplication(application);
  return { ...throughput, ...latency, slowPerSecond };
}

function resultsOf(rounds: Readonly<Record<string, readonly Figures[]>>, emptyCount: number): Results {
  const ours = rounds[MMMQ] ?? [];
  const ratioTo = (name: string, figure: Figure): Series | undefined =>
    rounds[name] && ratioOf(ours, rounds[name], figure);
  const rowsOf = (figures: readonly Figure[], compared: Figure): (string | Series | undefined)[][] =>
    Object.entries(rounds).map(([name, results]) => [
      name,
      ...figures.map((figure) => seriesOf(results, figure)),
      ratioTo(name, compared),
    ]);
  const rate: Figure = ({ perSecond }) => perSecond;
  const slowRate: Figure = ({ slowPerSecond }) => slowPerSecond;
  const shareOfIdeal: Figure = ({ slowPerSecond }) => slowPerSecond / IDEAL_PER_SECOND;
  const p50: Figure = ({ p50Ms }) => p50Ms;
  const p99: Figure = ({ p99Ms }) => p99Ms;
  const toPeers = [REDIS, SYNCED_REDIS, POSTGRESQL].map((name) => ratioTo(name, rate));
  // With a peer missing, the best one is unknown.
  const toBestPeer = toPeers.every((ratios) => ratios !== undefined)
    ? ours.map((_, round) => Math.min(...toPeers.map((ratios) => ratios[round] ?? Number.NaN)))
    : undefined;
  const empty = `${emptyCount.toLocaleString('en')} empty jobs of ${JOB_BYTES} B, concurrency ${CONCURRENCY}`;
  const slow = `${PROCESSOR_MS} ms processor`;
  return {
    tables: [
      {
        columns: [empty, 'per second', 'application CPU µs/job', 'mmmq / this'],
        rows: rowsOf([rate, ({ cpuMicros }) => cpuMicros], rate),
      },
      {
        columns: [`${slow}, concurrency ${CONCURRENCY}`, 'per second', 'of concurrency / latency', 'mmmq / this'],
        rows: rowsOf([slowRate, shareOfIdeal], slowRate),
      },
      {
        columns: ['add to processor start, idle', 'p50 ms', 'p99 ms', 'p50: mmmq / this'],
        rows: rowsOf([p50, p99], p50),
      },
    ],
    targets: [
      { label: 'empty jobs: per second / the best peer', measured: toBestPeer, rule: { atLeast: 3 } },
      { label: `empty jobs: per second / ${NOTHING}`, measured: ratioTo(NOTHING, rate), rule: { atLeast: 0.35 } },
      {
        label: `${slow}: per second / (concurrency / latency)`,
        measured: seriesOf(ours, shareOfIdeal),
        rule: { atLeast: 0.9 },
      },
      { label: `idle: p50 / ${SYNCED_REDIS}`, measured: ratioTo(SYNCED_REDIS, p50), rule: { atMost: 1 } },
      { label: `idle: p99 / ${SYNCED_REDIS}`, measured: ratioTo(SYNCED_REDIS, p99), rule: { atMost: 1 } },
    ],
  };
}
