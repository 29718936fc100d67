import type { Benchmark, Results, Target } from '../../harness/benchmark.js';
import { memoryMbOf } from '../../harness/process-usage.js';
import { interleaved } from '../../harness/rounds.js';
import { ratioOf, seriesOf, type Series } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import { waitUntilIdle, withRedis } from '../clients/redis-connection.js';
import {
  startApplication,
  stopApplication,
  type Application,
  type ApplicationInput,
  type CallTimes,
} from '../jobs/application.js';
import { freePort } from '../servers/free-port.js';
import { startRedisIn } from '../servers/redis.server.js';
import type { Subject } from '../servers/subject.js';
import { syncDisks } from './comparison.js';

const JOB_BYTES = 1_024;
/** Keeps each call of the program far below its timeout. */
const JOBS_PER_FILL = 50_000;
/** "The same time", with room for the noise of a disk. */
const MAX_GROWTH = 1.2;
const MAX_ADDED_MB = 100;
const CALLS = { add: 'addMs', take: 'takeMs', count: 'countMs' } as const;

const MMMQ = 'mmmq';
const REDIS = 'Redis, appendfsync always';

/** A store and an application that has opened it. */
interface Running {
  readonly application: Application;
  /** The time to start the server, if there is one, and to open the queue. */
  readonly startMs: number;
  /** Resident memory of the process that holds the jobs. */
  memoryMb(): Promise<number | undefined>;
  stop(): Promise<void>;
}

type Start = (bench: Workbench, dir: string) => Promise<Running>;

export interface Restarted extends CallTimes {
  readonly restartedMb: number | undefined;
  readonly restartMs: number;
}

interface Figures extends Restarted {
  /** The same in every round, because the store is filled once. */
  readonly filledMb: number | undefined;
  readonly emptyMb: number | undefined;
}

type Figure = (figures: Figures) => number | undefined;

/** Fills each store once, and restarts it for every round. */
export function manyJobs(subjects: readonly Subject[]): Benchmark {
  const hasRedis = subjects.some(({ peer }) => peer === 'BullMQ');
  const starts: Readonly<Record<string, Start>> = { [MMMQ]: startOnMmmq, ...(hasRedis && { [REDIS]: startOnRedis }) };
  return {
    name: 'many-jobs',
    description: 'waiting jobs take less memory than in Redis, load far sooner, and do not slow a call',

    async measure(bench) {
      const many = bench.scale.jobs.waiting;
      const stores: Record<string, () => Promise<Figures>> = {};
      for (const [subject, start] of Object.entries(starts)) {
        for (const count of [many / 10, many]) {
          console.error(`  many-jobs, filling: ${nameOf(subject, count)}`);
          stores[nameOf(subject, count)] = await filled(bench, start, count);
        }
      }
      return resultsOf(await interleaved(bench.scale.rounds, 'many-jobs', stores), many);
    },
  };
}

function nameOf(subject: string, count: number): string {
  return `${subject}, ${count.toLocaleString('en')} jobs`;
}

function startOnMmmq(bench: Workbench, dir: string): Promise<Running> {
  return openApplication(bench, { store: { kind: 'mmmq', options: { dir } }, jobBytes: JOB_BYTES });
}

export async function openApplication(bench: Workbench, input: ApplicationInput): Promise<Running> {
  const application = await startApplication(bench, input);
  const startedAtMs = performance.now();
  await application.call('open');
  return {
    application,
    startMs: performance.now() - startedAtMs,
    memoryMb: () => application.call('memoryMb'),
    stop: () => stopApplication(application),
  };
}

async function startOnRedis(bench: Workbench, dir: string): Promise<Running> {
  const port = await freePort();
  const application = await startApplication(bench, { store: { kind: 'redis', port }, jobBytes: JOB_BYTES });
  const startedAtMs = performance.now();
  const server = await startRedisIn(bench, dir, port, 'synced');
  await application.call('open');
  return {
    application,
    startMs: performance.now() - startedAtMs,
    memoryMb: async () => memoryMbOf(server.pid),
    async stop() {
      await stopApplication(application);
      // A shutdown would abandon a rewrite of the AOF, which shortens the next load.
      await withRedis(port, waitUntilIdle);
      await server.stop();
    },
  };
}

/** @returns the measurement of one round on the filled store */
async function filled(bench: Workbench, start: Start, count: number): Promise<() => Promise<Figures>> {
  const dir = await bench.directory();
  const filling = await start(bench, dir);
  const emptyMb = await filling.memoryMb();
  for (let left = count; left > 0; left -= JOBS_PER_FILL)
    await filling.application.call('fill', Math.min(left, JOBS_PER_FILL));
  const filledMb = await filling.memoryMb();
  await filling.stop();

  return async () => ({ ...(await afterRestart(bench, () => start(bench, dir), count)), filledMb, emptyMb });
}

/** Starts a store that has `count` waiting jobs, measures it, and stops it. */
export async function afterRestart(bench: Workbench, start: () => Promise<Running>, count: number): Promise<Restarted> {
  await syncDisks();
  const running = await start();
  const { application } = running;
  // The first count belongs to the restart, in case a store loads its jobs on demand.
  const countedAtMs = performance.now();
  const found = await application.call('waitingCount');
  const restartMs = running.startMs + performance.now() - countedAtMs;
  if (found !== count) throw new Error(`${count} jobs were waiting before the restart, and ${found} after it`);
  const restartedMb = await running.memoryMb();
  const { calls } = bench.scale.jobs;
  // The warm-up.
  await application.call('callTimes', calls);
  const times = await application.call('callTimes', calls);
  await running.stop();
  return { ...times, restartedMb, restartMs };
}

function resultsOf(rounds: Readonly<Record<string, readonly Figures[]>>, many: number): Results {
  const ratioTo = (name: string, figure: Figure): Series | undefined =>
    rounds[name] && ratioOf(rounds[nameOf(MMMQ, many)] ?? [], rounds[name], figure);
  const toRedis = (label: string, figure: keyof Figures, atMost: number): Target => ({
    label: `${nameOf(MMMQ, many)}: ${label} / Redis`,
    measured: ratioTo(nameOf(REDIS, many), (figures) => figures[figure]),
    rule: { atMost },
  });
  const columns = {
    'MB with no jobs': 'emptyMb',
    'MB after filling': 'filledMb',
    'MB after a restart': 'restartedMb',
    'restart ms': 'restartMs',
    ...Object.fromEntries(Object.entries(CALLS).map(([call, figure]) => [`ms per ${call}`, figure])),
  } as const;
  const rows = Object.entries(rounds).map(([name, results]) => [
    name,
    ...Object.values(columns).map((figure) => seriesOf(results, (figures) => figures[figure])),
  ]);
  return {
    tables: [{ columns: ['waiting jobs of 1 KiB', ...Object.keys(columns)], rows }],
    targets: [
      toRedis('memory after filling', 'filledMb', 0.25),
      toRedis('memory after a restart', 'restartedMb', 0.25),
      {
        label: `${nameOf(MMMQ, many)}: MB after a restart, above those with no jobs`,
        measured: seriesOf(rounds[nameOf(MMMQ, many)] ?? [], ({ restartedMb, emptyMb }) =>
          restartedMb === undefined || emptyMb === undefined ? undefined : restartedMb - emptyMb,
        ),
        rule: { atMost: MAX_ADDED_MB },
      },
      toRedis('restart time', 'restartMs', 0.1),
      ...Object.entries(CALLS).map(([call, figure]) => ({
        label: `${nameOf(MMMQ, many)}: time per ${call} / with a tenth of the jobs`,
        measured: ratioTo(nameOf(MMMQ, many / 10), (figures) => figures[figure]),
        rule: { atMost: MAX_GROWTH },
      })),
    ],
  };
}
