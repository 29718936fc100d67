import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Benchmark, Results, Table, Target } from '../../harness/benchmark.js';
import { CalledProgram } from '../../harness/called-program.js';
import { conditions } from '../../harness/conditions.js';
import { interleaved, mapSubjects, oneByOne } from '../../harness/rounds.js';
import { ratioOf, seriesOf } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import { flushAll, withRedis } from '../clients/redis-connection.js';
import { SYSTEMS } from '../jobs/fleet-options.js';
import type { JobSystem } from '../jobs/member.js';
import type { Subject } from '../servers/subject.js';
import { delayCommits } from './fleet.benchmark.js';
import { inNewDatabase } from './jobs.benchmark.js';

const SCRIPT = join(import.meta.dirname, '../jobs/handlers.program.js');
const HANDLERS = 60;
const MANY_HANDLERS = 600;
const OURS = `${HANDLERS} handlers`;
const WITHOUT_THREADS = `${OURS}, syncThreads: 0`;
const MANY = `${MANY_HANDLERS} handlers`;
const REDIS = 'BullMQ on Redis, appendfsync always';
const BOSS = SYSTEMS['pg-boss-12'];
const DBOS = 'DBOS';
/** The idle time is measured for this many rounds' time, so that it includes periodic work. */
const IDLE_ROUNDS = 4;

const COLUMNS = {
  'calls/s': 'callsPerSecond',
  'stored/s': 'storedPerSecond',
  'emit p50 ms': 'emitP50Ms',
  'fs.stat p50 ms': 'statP50Ms',
  'application CPU µs/call': 'cpuMicros',
  'resident MB': 'residentMb',
} as const;
const SLOW_DISK_LIMITS: Partial<Record<keyof typeof COLUMNS, number>> = {
  'emit p50 ms': 12,
  'fs.stat p50 ms': 1,
  'application CPU µs/call': 450,
};
const ALONE_COLUMNS = {
  'first start ms': 'startMs',
  'idle resident MB': 'residentMb',
  "one caller's emit p50 ms": 'emitP50Ms',
} as const;

type Figures = Readonly<Record<(typeof COLUMNS)[keyof typeof COLUMNS], number>>;
type AloneFigures = Readonly<Record<(typeof ALONE_COLUMNS)[keyof typeof ALONE_COLUMNS], number>>;
type Rounds = Readonly<Record<string, readonly Figures[]>>;
type Programs = Readonly<Record<string, CalledProgram<HandlersCalls>>>;

export interface DirectoryStore {
  readonly dir: string;
  readonly syncThreads?: number;
}

export type HandlersInput = { readonly store: string | DirectoryStore; readonly count: number } | JobSystem;

export interface HandlersCalls {
  /** From the start of the process until the application was ready. */
  readonly startMs: () => number;
  /** Emits for both times, and then waits until every event is handled. */
  readonly run: (leadInMs: number, measureMs: number) => Promise<Figures>;
  /** Is idle for that time, and then emits one event at a time for as long. */
  readonly runAlone: (ms: number) => Promise<AloneFigures>;
  /** Returns the CPU time per second. */
  readonly idleCpuMs: (ms: number) => Promise<number>;
}

/** @param commitMs selects PostgreSQL instead of a directory, and delays each commit */
export function handlers(subjects: readonly Subject[], commitMs: number | undefined): Benchmark {
  return {
    name: 'handlers',
    description: `one application with ${HANDLERS} durable handlers, three for each event`,
    measure: (bench) => (commitMs === undefined ? onDirectory(bench, subjects) : onPostgres(bench, subjects, commitMs)),
  };
}

export function manyHandlers(): Benchmark {
  return {
    name: 'many-handlers',
    description: `the application of handlers with ${HANDLERS} and with ${MANY_HANDLERS} of them`,

    async measure(bench) {
      const { measureMs } = bench.scale.fleet;
      const inputs = {
        [OURS]: { store: await bench.directory(), count: HANDLERS },
        [MANY]: { store: await bench.directory(), count: MANY_HANDLERS },
      };
      const first = await withPrograms(bench, inputs, async (programs) => {
        const rounds = await alternate(bench, programs);
        await setTimeout(measureMs);
        const idle = await mapSubjects(programs, (program) => program.call('idleCpuMs', IDLE_ROUNDS * measureMs));
        return { rounds, idle, start: await startTimesOf(programs) };
      });
      const restart = await withPrograms(bench, inputs, startTimesOf);
      const costs: Table = {
        columns: ['one run', 'idle CPU ms/s', 'first start ms', 'start after kill -9 ms'],
        rows: [OURS, MANY].map((name) => [
          name,
          ...[first.idle, first.start, restart].map((figures) => seriesOf([figures], (each) => each[name])),
        ]),
      };
      return { tables: [tableOf('directory', first.rounds), costs], targets: [] };
    },
  };
}

async function onDirectory(bench: Workbench, subjects: readonly Subject[]): Promise<Results> {
  const port = subjects.find(({ peer, mode }) => peer === 'BullMQ' && mode === 'synced')?.endpoint.port;
  const rounds = await compare(bench, {
    [OURS]: { store: await bench.directory(), count: HANDLERS },
    [WITHOUT_THREADS]: { store: { dir: await bench.directory(), syncThreads: 0 }, count: HANDLERS },
    ...(port !== undefined && { [REDIS]: { kind: 'redis', port } }),
  });
  if (port !== undefined) await withRedis(port, flushAll);
  const alone = await withoutLoad(bench);
  const tables = [tableOf('directory', rounds), ...alone.tables];
  if (conditions.syncMs === undefined) return { tables, targets: [rateTarget(rounds, REDIS, 0.8), ...alone.targets] };
  const limits = Object.entries(SLOW_DISK_LIMITS).map(([column, atMost]): Target => ({
    label: `${column} of ${OURS}`,
    measured: seriesOf(rounds[OURS] ?? [], (figures) => figures[COLUMNS[column as keyof typeof COLUMNS]]),
    rule: { atMost },
  }));
  return { tables, targets: [rateTarget(rounds, REDIS, 1), ...limits, ...alone.targets] };
}

/** What the sync threads cost an application that does not need them. Each round has new processes and directories. */
async function withoutLoad(bench: Workbench): Promise<Results> {
  const { rounds, leadInMs } = bench.scale.fleet;
  const turn = (options: Omit<DirectoryStore, 'dir'>) => async (): Promise<AloneFigures> => {
    const store = { dir: await bench.directory(), ...options };
    const program = await CalledProgram.start<HandlersCalls>(bench, SCRIPT, { store, count: HANDLERS });
    const figures = await program.call('runAlone', leadInMs);
    await program.stop();
    return figures;
  };
  const results = await interleaved(rounds, 'without load', {
    [OURS]: turn({}),
    [WITHOUT_THREADS]: turn({ syncThreads: 0 }),
  });
  const rows = Object.entries(results).map(([name, ofRounds]) => [
    name,
    ...Object.values(ALONE_COLUMNS).map((figure) => seriesOf(ofRounds, (result) => result[figure])),
  ]);
  return {
    tables: [{ columns: ['without load', ...Object.keys(ALONE_COLUMNS)], rows }],
    targets: Object.entries(ALONE_COLUMNS).map(([column, figure]) => ({
      label: `${column} / that with syncThreads: 0`,
      measured: ratioOf(results[OURS], results[WITHOUT_THREADS], (result) => result[figure]),
      rule: { atMost: 1.05 },
    })),
  };
}

async function onPostgres(bench: Workbench, subjects: readonly Subject[], commitMs: number): Promise<Results> {
  const port = subjects.find(({ peer }) => peer === 'PostgreSQL')?.endpoint.port;
  const inDatabase = async (url: string): Promise<Rounds> => {
    await delayCommits(url, commitMs);
    return compare(bench, {
      [OURS]: { store: url, count: HANDLERS },
      [BOSS]: { kind: 'pg-boss-12', url },
      [DBOS]: { kind: 'dbos', url },
    });
  };
  const rounds = port === undefined ? {} : await inNewDatabase(port, inDatabase);
  const targets = [BOSS, DBOS].map((peer) => rateTarget(rounds, peer, 0.9));
  return { tables: [tableOf(`PostgreSQL, ${commitMs} ms commit`, rounds)], targets };
}

function compare(bench: Workbench, inputs: Record<string, HandlersInput>): Promise<Rounds> {
  return withPrograms(bench, inputs, (programs) => alternate(bench, programs));
}

async function withPrograms<Result>(
  bench: Workbench,
  inputs: Record<string, HandlersInput>,
  use: (programs: Programs) => Promise<Result>,
): Promise<Result> {
  const starts = await mapSubjects(inputs, (input) => () => CalledProgram.start<HandlersCalls>(bench, SCRIPT, input));
  const programs = await oneByOne({ index: 0, title: 'start' }, starts);
  const result = await use(programs);
  await mapSubjects(programs, (program) => program.stop());
  return result;
}

async function alternate(bench: Workbench, programs: Programs): Promise<Rounds> {
  const { warmUpMs, rounds, leadInMs, measureMs } = bench.scale.fleet;
  const turns = await mapSubjects(programs, (program) => () => program.call('run', leadInMs, measureMs));
  // In turns, because a peer that stores faster than it handles would otherwise build a long backlog.
  await interleaved(Math.ceil(warmUpMs / (leadInMs + measureMs)), 'warm-up', turns);
  return interleaved(rounds, 'handlers', turns);
}

function startTimesOf(programs: Programs): Promise<Readonly<Record<string, number>>> {
  return mapSubjects(programs, (program) => program.call('startMs'));
}

function tableOf(title: string, rounds: Rounds): Table {
  return {
    columns: [title, ...Object.keys(COLUMNS), `calls/s of ${OURS} / this`],
    rows: Object.entries(rounds).map(([name, results]) => [
      name,
      ...Object.values(COLUMNS).map((figure) => seriesOf(results, (result) => result[figure])),
      rateRatio(rounds, name),
    ]),
  };
}

function rateRatio(rounds: Rounds, other: string): Target['measured'] {
  return rounds[other] && ratioOf(rounds[OURS] ?? [], rounds[other], ({ callsPerSecond }) => callsPerSecond);
}

function rateTarget(rounds: Rounds, peer: string, atLeast: number): Target {
  return { label: `calls/s of ${OURS} / ${peer}`, measured: rateRatio(rounds, peer), rule: { atLeast } };
}
