import type { Benchmark, Results } from '../../harness/benchmark.js';
import { startBroker } from '../../harness/broker.js';
import { interleaved } from '../../harness/rounds.js';
import { ratioOf, type Series } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import { flushAll, withRedis } from '../clients/redis-connection.js';
import { completionOf, type JobSystem, machineMs, type Member, startMember } from '../jobs/member.js';
import type { PeerName, Subject } from '../servers/subject.js';
import { syncDisks } from './comparison.js';
import { inNewDatabase } from './jobs.benchmark.js';

/** BullMQ's PostgreSQL backend would otherwise take most of the run. */
const POSTGRESQL_SHARE = 1 / 5;

const DIR = 'mmmq { dir }, 3 processes';
const BROKER = 'mmmq { url }, 3 processes';
const REDIS = 'Redis, appendfsync always, 3 processes';
const PLAIN = 'mmmq { dir }, 1 process';
const GROUPS = 'mmmq { dir }, 1 process, groups';
const POSTGRES = 'mmmq { postgres }';
const TAKEOVER = 'takeover';

/** Each system on PostgreSQL, and the ratio that mmmq should reach. */
const ON_POSTGRESQL: Readonly<Record<string, readonly [system: (url: string) => JobSystem, ratio?: number]>> = {
  [POSTGRES]: [(url) => ({ kind: 'mmmq', options: { postgres: { url } } })],
  'BullMQ on PostgreSQL': [(url) => ({ kind: 'postgresql', url }), 3],
  'pg-boss 10': [(url) => ({ kind: 'pg-boss-10', url }), 1],
  'graphile-worker': [(url) => ({ kind: 'graphile-worker', url }), 1],
};
const PROCESS_COUNTS = [1, 3];

const withCount = (name: string, count: number): string => `${name}, ${count} ${count === 1 ? 'process' : 'processes'}`;

/** Jobs with producers and workers in separate processes, on each kind of connection. */
export function jobWorkers(subjects: readonly Subject[]): Benchmark {
  const portOf = (peer: PeerName): number | undefined =>
    subjects.find((subject) => subject.peer === peer && subject.mode === 'synced')?.endpoint.port;
  const [redis, postgres] = [portOf('BullMQ'), portOf('PostgreSQL')];
  return {
    name: 'job-workers',
    description: 'jobs are faster on mmmq than on Redis and PostgreSQL when workers run in separate processes',

    async measure(bench) {
      const measurements: Record<string, () => Promise<number>> = {
        [DIR]: async () => perSecond(bench, await onDirectory(bench), 3),
        [BROKER]: () => onBroker(bench),
        ...(redis !== undefined && { [REDIS]: () => onRedis(bench, redis) }),
        [PLAIN]: async () => perSecond(bench, await onDirectory(bench), 1),
        [GROUPS]: async () => perSecond(bench, await onDirectory(bench), 1, bench.scale.jobs.empty / 2),
        [TAKEOVER]: () => takeoverMs(bench),
      };
      if (postgres !== undefined)
        for (const count of PROCESS_COUNTS)
          for (const [name, [system]] of Object.entries(ON_POSTGRESQL))
            measurements[withCount(name, count)] = () =>
              inNewDatabase(postgres, (url) => perSecond(bench, system(url), count));
      return resultsOf(await interleaved(bench.scale.rounds, 'job-workers', measurements));
    },
  };
}

async function onDirectory(bench: Workbench): Promise<JobSystem> {
  return { kind: 'mmmq', options: { dir: await bench.directory() } };
}

async function onBroker(bench: Workbench): Promise<number> {
  const broker = await startBroker(bench, await bench.directory());
  const rate = await perSecond(bench, { kind: 'mmmq', options: { url: broker.url } }, 3);
  await broker.stop();
  return rate;
}

async function onRedis(bench: Workbench, port: number): Promise<number> {
  const rate = await perSecond(bench, { kind: 'redis', port }, 3);
  await withRedis(port, flushAll);
  return rate;
}

/** The first process is the producer, and owns a directory. The others are workers. A single process is both. */
async function perSecond(bench: Workbench, system: JobSystem, processes: number, groups?: number): Promise<number> {
  const { warmUp, empty } = bench.scale.jobs;
  const count = Math.ceil(empty * (system.kind === 'postgresql' ? POSTGRESQL_SHARE : 1));
  await syncDisks();
  const producer = await startMember(bench, system);
  const others: Member[] = [];
  while (others.length < processes - 1) others.push(await startMember(bench, system));
  const workers = processes === 1 ? [producer] : others;
  for (const worker of workers) await worker.call('work');
  await producer.call('fill', warmUp, groups);
  await completionOf(workers, warmUp);
  const startMs = machineMs();
  await producer.call('fill', count, groups);
  const endMs = await completionOf(workers, warmUp + count);
  await Promise.all([...others, producer].map((member) => member.stop()));
  return (count / (endMs - startMs)) * 1_000;
}

/** From killing the owner of a directory with waiting jobs until both other processes have added a job. */
async function takeoverMs(bench: Workbench): Promise<number> {
  const system = await onDirectory(bench);
  const owner = await startMember(bench, system);
  await owner.call('fill', bench.scale.jobs.waiting / 10);
  const others = [await startMember(bench, system), await startMember(bench, system)];
  const startMs = machineMs();
  await owner.stop();
  await Promise.all(others.map((other) => other.call('fill', 1)));
  const endMs = machineMs();
  await Promise.all(others.map((other) => other.stop()));
  return endMs - startMs;
}

function resultsOf({ [TAKEOVER]: takeovers, ...rates }: Readonly<Record<string, Series>>): Results {
  const target = (ours: string, peer: string, atLeast: number): Results['targets'][number] => ({
    label: `${ours} / ${peer}`,
    measured: rates[ours] && rates[peer] && ratioOf(rates[ours], rates[peer], (rate) => rate),
    rule: { atLeast },
  });
  return {
    tables: [{ columns: ['empty jobs of 250 B', 'per second'], rows: Object.entries(rates) }],
    targets: [
      target(DIR, REDIS, 2),
      target(BROKER, REDIS, 2),
      ...PROCESS_COUNTS.flatMap((count) =>
        Object.entries(ON_POSTGRESQL).flatMap(([name, [, ratio]]) =>
          ratio === undefined ? [] : [target(withCount(POSTGRES, count), withCount(name, count), ratio)],
        ),
      ),
      { label: "ms from the owner's kill until the others continue", measured: takeovers, rule: { atMost: 2_000 } },
      target(GROUPS, PLAIN, 0.8),
    ],
  };
}
