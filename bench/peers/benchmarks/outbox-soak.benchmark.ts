import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { KafkaCluster } from '../../../test/kafka-cluster/dist/index.js';
import type { Benchmark, Results } from '../../harness/benchmark.js';
import { CalledProgram } from '../../harness/called-program.js';
import { newOutbox, OUTBOX_SCHEMA } from '../../harness/outbox.js';
import { PACKAGE_DIST } from '../../harness/package-dist.js';
import { startPostgres, withClient } from '../../harness/postgres.js';
import { median, sum } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import type { PeerOptions } from '../options.js';
import type { Subject } from '../servers/subject.js';
import { readBack } from '../soak/read-back.js';
import { CLIENT_ID, PARTITIONS, PER_SECOND, TOPICS } from '../soak/soak.js';
import type { KafkaUser, RelayCalls, RelaySample, WriterCalls } from '../soak/soak.js';

type KafkaTests = typeof import('../../../test/kafka-cluster/dist/index.js');

/** One phase per window. The relay restarts last, because that resets its memory. */
const PHASES = [
  'warm-up',
  'steady',
  'steady',
  'steady',
  'hot aggregate',
  'throttled',
  'recovery',
  'outage',
  'recovery',
  'recovery',
  'recovery',
  'steady',
  'steady',
  'steady',
  'relay restart',
] as const;
type Phase = (typeof PHASES)[number];

/** About a tenth of what the events need. */
const THROTTLED_BYTES_PER_SECOND = PER_SECOND * 100;
/** Longer than the relay's longest backoff. */
const DRAIN_LIMIT_MS = 600_000;

const BACKLOG = `SELECT count(*)::int AS backlog FROM outbox_delivery WHERE state <> 'DELIVERY_RECORDED'`;
const TIMES = `SELECT count(*)::int AS appended,
    percentile_cont(0.5) WITHIN GROUP (ORDER BY ms) AS "p50Ms",
    percentile_cont(0.99) WITHIN GROUP (ORDER BY ms) AS "p99Ms",
    (SELECT count(*)::int FROM outbox_delivery WHERE delivery_recorded_at BETWEEN $1 AND $2) AS published
  FROM (SELECT extract(epoch FROM delivery_recorded_at - created_at)::float8 * 1000 AS ms FROM outbox_delivery
    WHERE created_at BETWEEN $1 AND $2) appended`;

const programOf = (name: string): string => join(import.meta.dirname, `../soak/${name}.program.js`);

interface Window extends RelaySample {
  readonly phase: Phase;
  readonly start: Date;
  readonly end: Date;
  readonly backlog: number;
}

type Times = Readonly<Record<'appended' | 'published' | 'p50Ms' | 'p99Ms', number>>;

/** One run at a fixed rate, through the faults that a relay meets in months of operation. */
export function outboxSoak(_subjects: readonly Subject[], { outboxSoakSeconds }: PeerOptions): Benchmark {
  return {
    name: 'outbox-soak',
    description: `at ${PER_SECOND} events per second, the outbox recovers from each fault of Kafka and does not grow`,

    async measure(bench) {
      const windowMs = ((outboxSoakSeconds ?? bench.scale.outboxSoakSeconds) * 1_000) / PHASES.length;
      const { KafkaCluster, eventually } = (await import(
        join(PACKAGE_DIST, '../test/kafka-cluster/dist/index.js')
      )) as KafkaTests;
      const url = await newOutbox(await startPostgres(bench));
      const parentDirectory = await bench.directory();
      const starting = KafkaCluster.start({ security: 'sasl-ssl', isMeasured: true, parentDirectory });
      bench.adopt(() => ({ stop: () => starting.then((each) => each.close()).catch(() => undefined) }));
      const cluster = await starting;
      for (const name of TOPICS) await cluster.createTopic({ name, partitions: PARTITIONS });

      const { windows, committed } = await soak(bench, cluster, url, windowMs);
      await eventually('the backlog drains', async () => (await backlogOf(url)) === 0, DRAIN_LIMIT_MS);
      const repeated = await readBack(cluster, committed);
      const figures: (Window & Times)[] = [];
      for (const window of windows)
        figures.push({ ...window, ...(await rowOf<Times>(url, TIMES, [window.start, window.end])) });
      return resultsOf(figures, committed, repeated);
    },
  };
}

async function soak(
  bench: Workbench,
  cluster: KafkaCluster,
  url: string,
  windowMs: number,
): Promise<{ windows: Window[]; committed: number }> {
  const { clusterId, bootstrapServers, security } = cluster;
  const startRelay = async (): Promise<CalledProgram<RelayCalls>> =>
    CalledProgram.start(bench, programOf('relay'), {
      url,
      clusterId,
      bootstrapServers,
      caFile: security.caFile,
      user: await newUser(cluster),
    });
  const throttle = (rate: number | null): Promise<void> =>
    cluster.setQuota('client-id', CLIENT_ID, 'producer_byte_rate', rate);

  let relay = await startRelay();
  const writer = await CalledProgram.start<WriterCalls>(bench, programOf('writer'), url);
  const windows: Window[] = [];
  for (const phase of PHASES) {
    console.error(`  outbox-soak: window ${windows.length + 1} of ${PHASES.length}, ${phase}`);
    const began = windows.at(-1)?.end ?? new Date();
    const isOver = setTimeout(windowMs);
    await writer.call('setHot', phase === 'hot aggregate');
    if (phase === 'steady') await relay.call('rotate', await newUser(cluster));
    if (phase === 'throttled') await throttle(THROTTLED_BYTES_PER_SECOND);
    if (phase === 'outage') await cluster.kill(...cluster.nodeIds);
    if (phase === 'relay restart') {
      await relay.call('close');
      await relay.stop();
      relay = await startRelay();
    }
    await isOver;
    if (phase === 'throttled') await throttle(null);
    if (phase === 'outage') await cluster.restart(...cluster.nodeIds);
    const [sample, backlog] = [await relay.call('sample'), await backlogOf(url)];
    windows.push({ ...sample, phase, start: began, end: new Date(), backlog });
  }
  return { windows, committed: await writer.call('stop') };
}

async function newUser(cluster: KafkaCluster): Promise<KafkaUser> {
  const user = { username: randomUUID(), password: randomUUID() };
  await cluster.users.setPassword(user.username, user.password);
  await cluster.users.allow(user.username, ['DESCRIBE', 'DESCRIBE_CONFIGS', 'WRITE'], {
    topic: 'soak-',
    isPrefix: true,
  });
  return user;
}

async function rowOf<Row>(url: string, text: string, values: unknown[] = []): Promise<Row> {
  return (await withClient(url, (client) => client.query(text, values), OUTBOX_SCHEMA)).rows[0] as Row;
}

async function backlogOf(url: string): Promise<number> {
  return (await rowOf<{ backlog: number }>(url, BACKLOG)).backlog;
}

function resultsOf(windows: readonly (Window & Times)[], committed: number, repeated: number): Results {
  type Figure = (window: Window & Times) => number;
  const secondsOf: Figure = ({ start, end }) => (end.getTime() - start.getTime()) / 1_000;
  const table = (columns: Readonly<Record<string, Figure>>): Results['tables'][number] => ({
    columns: ['phase', ...Object.keys(columns)],
    rows: windows.map((window) => [window.phase, ...Object.values(columns).map((figure) => [figure(window)])]),
  });
  const steady = windows.filter(({ phase }) => phase === 'steady');
  const growth = (label: string, figure: Figure, atMost: number): Results['targets'][number] => ({
    label: `${label}: after the faults / before`,
    measured: [median(steady.slice(3).map(figure)) / median(steady.slice(0, 3).map(figure))],
    rule: { atMost },
  });
  // The restart resets the relay's counters.
  const totalOf = (figure: Figure): number => sum(windows.slice(0, -1).map(figure));
  const series = steady.map((window) => window.series);
  return {
    tables: [
      table({
        seconds: secondsOf,
        'appended/s': (window) => window.appended / secondsOf(window),
        'published/s': (window) => window.published / secondsOf(window),
        backlog: ({ backlog }) => backlog,
        'append to record p50 ms': ({ p50Ms }) => p50Ms,
        'p99 ms': ({ p99Ms }) => p99Ms,
      }),
      table({
        'resident MB': ({ residentMb }) => residentMb,
        'heap MB': ({ heapMb }) => heapMb,
        'GC ms': ({ collectionMs }) => collectionMs,
        'metric series': (window) => window.series,
        'retried requests': ({ retriedRequests }) => retriedRequests,
        'throttled s': ({ throttledSeconds }) => throttledSeconds,
        'lost claims': ({ lostClaims }) => lostClaims,
      }),
      {
        columns: ['in Kafka', 'records'],
        rows: [
          ['events, each in order', [committed]],
          ['repeats', [repeated]],
        ],
      },
    ],
    targets: [
      growth('append to record p50', ({ p50Ms }) => p50Ms, 1.5),
      growth('heap', ({ heapMb }) => heapMb, 1.1),
      {
        label: 'new metric series in the last steady windows',
        measured: [Number(series[5]) - Number(series[3])],
        rule: { atMost: 0 },
      },
      {
        label: 'attempts per published event',
        measured: [totalOf(({ attempts }) => attempts) / totalOf(({ published }) => published)],
        rule: { atMost: 1.1 },
      },
    ],
  };
}
