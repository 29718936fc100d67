import type { Benchmark, Table, Target } from '../../harness/benchmark.js';
import { startBroker } from '../../harness/broker.js';
import { conditions } from '../../harness/conditions.js';
import { withClient } from '../../harness/postgres.js';
import { ratioOf, seriesOf, type Series } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import { flushAll, withRedis } from '../clients/redis-connection.js';
import { alternateFleets, type Setup } from '../jobs/alternating-fleets.js';
import { throughProxy, type RoundTrips } from '../jobs/delay-proxy.js';
import { SYSTEMS, type FleetOptions, type SystemName } from '../jobs/fleet-options.js';
import { ADD_LOOPS, JOB_MS, WORKER_CONCURRENCY, type FleetFigures } from '../jobs/fleet.js';
import type { JobSystem } from '../jobs/member.js';
import type { Mode, PeerName, Subject } from '../servers/subject.js';
import { syncDisks } from './comparison.js';
import { inNewDatabase } from './jobs.benchmark.js';

type Figures = Omit<FleetFigures, 'period'> & Partial<RoundTrips>;
type Rounds = Partial<Record<SystemName, readonly Figures[]>>;

interface Server {
  readonly port: number;
  readonly pid: number;
}

/** Measures a fleet. `systemAt` gets the port to connect to, which is the proxy's if there is one. */
type Run = (systemAt: (port: number) => JobSystem, server?: Server) => Promise<readonly Figures[]>;
/** Provides an empty store for one run. */
type Store = (run: Run) => Promise<readonly Figures[]>;

type Columns = Readonly<Record<string, keyof Figures>>;

const COLUMNS = {
  'jobs/s': 'perSecond',
  'adds/s': 'addsPerSecond',
  'add p50 ms': 'p50Ms',
  p99: 'p99Ms',
  'p99.9': 'p999Ms',
  max: 'maxMs',
  'add to start p50 ms': 'startP50Ms',
  'CPU µs/job': 'cpuMicros',
  'steps/job': 'stepsPerJob',
  'WAL B/job': 'walBytes',
} satisfies Columns;
const PROXY_COLUMNS: Columns = { 'round trip ms, idle': 'idleRoundTripMs', 'under load': 'loadedRoundTripMs' };
const BOSSES = ['pg-boss-12', 'pg-boss-10'] as const;
const BASELINES = ['redis', 'redis-fsync', 'bullmq-postgres', ...BOSSES] as const;
/** The systems that take turns. The processes of all nine would need too much memory and too many connections. */
const ALTERNATING: readonly (readonly SystemName[])[] = [
  ['dir', 'url', 'redis-fsync'],
  ['postgres', ...BOSSES],
  ['redis'],
  ['bullmq-postgres'],
  ['graphile-worker'],
];

/** A deployment: a web process adds jobs one at a time, and worker processes run them. */
export function fleet(subjects: readonly Subject[], options: FleetOptions): Benchmark {
  const { systems, workerCounts, roundTripMs, hasBlockedWorker, commitMs, isInTransaction } = options;
  return {
    name: 'fleet',
    description:
      `${ADD_LOOPS} loops of single adds feed worker processes with concurrency ${WORKER_CONCURRENCY} ` +
      `and ${JOB_MS} ms jobs`,

    async measure(bench) {
      const { measureMs, blockMs } = bench.scale.fleet;
      const stores = storesOf(bench, subjects, commitMs);
      const tables: Table[] = [];
      const targets: Target[] = [];
      for (const workerCount of workerCounts) {
        const title = [
          `${workerCount} workers`,
          ...(roundTripMs === undefined ? [] : [`${roundTripMs} ms round trip`]),
          ...(commitMs === undefined ? [] : [`${commitMs} ms commit`]),
          ...(isInTransaction ? ['adds in transactions'] : []),
          ...(options.keepsJobs ? [] : ['bare queue']),
          ...(hasBlockedWorker ? [`one blocked for ${blockMs} ms`] : []),
        ].join(', ');
        const rounds: Rounds = {};
        for (const group of ALTERNATING) {
          const setups = group.flatMap((name) => {
            const store = systems.includes(name) ? stores[name] : undefined;
            return store === undefined ? [] : [[name, setupOf(bench, store, workerCount, options)] as const];
          });
          Object.assign(rounds, await alternateFleets(bench, title, setups));
        }
        const columns = { ...COLUMNS, ...(roundTripMs !== undefined && PROXY_COLUMNS) };
        tables.push(figureTable(`${title}; rounds of ${measureMs} ms`, columns, rounds));
        tables.push(...ratioTables(rounds));
        targets.push(...targetsOf(title, workerCount, options, rounds));
      }
      return { tables, targets };
    },
  };
}

function setupOf(bench: Workbench, store: Store, workerCount: number, options: FleetOptions): Setup<Figures> {
  const { roundTripMs, hasBlockedWorker, isInTransaction, keepsJobs } = options;
  const shape = { workerCount, hasBlockedWorker, isInTransaction, keepsJobs };
  return (measure) =>
    store(async (systemAt, server) => {
      const measureAt = (port: number): Promise<readonly FleetFigures[]> =>
        measure({ ...shape, system: systemAt(port), serverPid: server?.pid });
      const port = server?.port ?? 0;
      await syncDisks();
      return roundTripMs === undefined ? measureAt(port) : throughProxy(bench, roundTripMs, port, measureAt);
    });
}

/** A system's store is undefined if its server is not installed. */
function storesOf(
  bench: Workbench,
  subjects: readonly Subject[],
  commitMs: number | undefined,
): Record<SystemName, Store | undefined> {
  const serverOf = (peer: PeerName, mode: Mode): Server | undefined =>
    subjects.find((subject) => subject.peer === peer && subject.mode === mode)?.endpoint;
  const postgres = serverOf('PostgreSQL', 'synced');
  const onPostgres = (system: (url: string) => JobSystem): Store | undefined =>
    postgres &&
    ((run) =>
      inNewDatabase(postgres.port, async (url) => {
        if (commitMs !== undefined) await delayCommits(url, commitMs);
        return run((port) => system(withPort(url, port)), postgres);
      }));
  const onRedis = (redis: Server | undefined): Store | undefined =>
    redis &&
    (async (run) => {
      const figures = await run((port) => ({ kind: 'redis', port }), redis);
      await withRedis(redis.port, flushAll);
      return figures;
    });
  return {
    async dir(run) {
      const dir = await bench.directory();
      return run(() => ({ kind: 'mmmq', options: { dir, deferIndexSync: true } }));
    },
    async url(run) {
      const broker = await startBroker(bench, await bench.directory());
      const server = { port: Number(new URL(broker.url).port), pid: broker.pid };
      const figures = await run((port) => ({ kind: 'mmmq', options: { url: `http://127.0.0.1:${port}` } }), server);
      await broker.stop();
      return figures;
    },
    postgres: onPostgres((url) => ({ kind: 'mmmq', options: { postgres: { url } } })),
    redis: onRedis(serverOf('BullMQ', 'defaults')),
    'redis-fsync': onRedis(serverOf('BullMQ', 'synced')),
    'bullmq-postgres': onPostgres((url) => ({ kind: 'postgresql', url })),
    'pg-boss-12': onPostgres((url) => ({ kind: 'pg-boss-12', url })),
    'pg-boss-10': onPostgres((url) => ({ kind: 'pg-boss-10', url })),
    'graphile-worker': onPostgres((url) => ({ kind: 'graphile-worker', url })),
  };
}

/** As with a slow disk, the commits that arrive during one delay share a flush. */
export async function delayCommits(url: string, commitMs: number): Promise<void> {
  const alter = `ALTER DATABASE ${new URL(url).pathname.slice(1)} SET`;
  const settings = `${alter} commit_delay = ${commitMs * 1_000}; ${alter} commit_siblings = 0`;
  await withClient(url, (client) => client.query(settings));
}

export function withPort(url: string, port: number): string {
  return Object.assign(new URL(url), { port: String(port) }).href;
}

function figureTable(title: string, columns: Columns, rounds: Rounds): Table {
  return {
    columns: [title, ...Object.keys(columns)],
    rows: Object.entries(rounds).map(([name, results]) => [
      SYSTEMS[name as SystemName],
      ...Object.values(columns).map((figure) => seriesOf(results, (figures) => figures[figure])),
    ]),
  };
}

function ratioTables(rounds: Rounds): Table[] {
  const ours = (['dir', 'url', 'postgres'] as const).filter((name) => name in rounds);
  const peers = BASELINES.filter((name) => name in rounds);
  if (ours.length === 0 || peers.length === 0) return [];
  const rows = ours.map((name) => [SYSTEMS[name], ...peers.map((peer) => ratio(rounds, name, peer, 'perSecond'))]);
  return [{ columns: ['jobs/s', ...peers.map((peer) => `/ ${SYSTEMS[peer]}`)], rows }];
}

function ratio(rounds: Rounds, ours: SystemName, peer: SystemName, figure: keyof Figures): Series | undefined {
  return rounds[ours] && rounds[peer] && ratioOf(rounds[ours], rounds[peer], (figures) => figures[figure]);
}

function targetsOf(title: string, workerCount: number, options: FleetOptions, rounds: Rounds): Target[] {
  const target = (ours: SystemName, peer: SystemName, column: keyof typeof COLUMNS, rule: Target['rule']): Target => ({
    label: `${title}: ${column} of ${SYSTEMS[ours]} / ${SYSTEMS[peer]}`,
    measured: ratio(rounds, ours, peer, COLUMNS[column]),
    rule,
  });
  const bossTargets = (column: keyof typeof COLUMNS, rule: Target['rule']): Target[] =>
    BOSSES.map((boss) => target('postgres', boss, column, rule));
  if (conditions.syncMs !== undefined)
    return workerCount === 6 && !options.hasBlockedWorker
      ? [target('dir', 'redis-fsync', 'jobs/s', { atLeast: 1 })]
      : [];
  if (options.commitMs !== undefined || options.isInTransaction) {
    if (workerCount !== 12 || options.commitMs !== 3 || options.hasBlockedWorker) return [];
    if (options.isInTransaction) return bossTargets('jobs/s', { atLeast: 1 });
    return [...bossTargets('jobs/s', { atLeast: 1.25 }), ...bossTargets('add p50 ms', { atMost: 1 })];
  }
  if (workerCount === 12 && !options.hasBlockedWorker)
    return [target('postgres', 'bullmq-postgres', 'jobs/s', { atLeast: 3 })];
  if (workerCount !== 6 || options.roundTripMs !== undefined) return [];
  return options.hasBlockedWorker
    ? [target('dir', 'redis-fsync', 'jobs/s', { atLeast: 0.9 }), target('dir', 'redis-fsync', 'p99.9', { atMost: 3 })]
    : [
        target('dir', 'redis-fsync', 'jobs/s', { atLeast: 1.2 }),
        target('url', 'redis-fsync', 'jobs/s', { atLeast: 0.9 }),
        ...bossTargets('jobs/s', { atLeast: 1.25 }),
      ];
}
