import { positiveInteger, type OwnOptions } from '../../harness/command-line.js';

/** The label of each system in the tables, keyed by its name on the command line. */
export const SYSTEMS = {
  dir: 'mmmq { dir }',
  url: 'mmmq { url }',
  postgres: 'mmmq { postgres }',
  redis: 'Redis in memory',
  'redis-fsync': 'Redis, appendfsync always',
  'bullmq-postgres': 'BullMQ on PostgreSQL',
  'pg-boss-12': 'pg-boss 12',
  'pg-boss-10': 'pg-boss 10',
  'graphile-worker': 'graphile-worker',
} as const;

export type SystemName = keyof typeof SYSTEMS;

export interface FleetOptions {
  readonly systems: readonly SystemName[];
  readonly workerCounts: readonly number[];
  /** The delay that a proxy adds to each round trip to the server. Without it, there is no proxy. */
  readonly roundTripMs: number | undefined;
  readonly hasBlockedWorker: boolean;
  /** How long PostgreSQL waits before it flushes a commit, as for a network disk or a standby. */
  readonly commitMs: number | undefined;
  /** Whether each add has a transaction of the application. */
  readonly isInTransaction: boolean;
  /** Whether the last completed jobs are kept and some delayed jobs wait. */
  readonly keepsJobs: boolean;
}

const NAMES = Object.keys(SYSTEMS) as SystemName[];
const ON_POSTGRES: readonly SystemName[] = [
  'postgres',
  'bullmq-postgres',
  'pg-boss-12',
  'pg-boss-10',
  'graphile-worker',
];
const WITH_TRANSACTIONS: readonly SystemName[] = ['postgres', 'pg-boss-12', 'pg-boss-10'];
/** The limit of PostgreSQL's `commit_delay`. */
const MAX_COMMIT_MS = 100;
const WORKER_COUNTS = [2, 6, 12];

export const FLEET_OPTIONS: OwnOptions<FleetOptions> = {
  benchmark: 'fleet',
  flags: {
    systems: { type: 'string' },
    workers: { type: 'string' },
    'round-trip': { type: 'string' },
    'blocked-worker': { type: 'boolean' },
    'commit-ms': { type: 'string' },
    'in-transaction': { type: 'boolean' },
    'bare-queue': { type: 'boolean' },
  },
  usage: [
    '\noptions of fleet:',
    `--systems <a,b>    any of ${NAMES.join(', ')} (default: all)`,
    `--workers <n,m>    numbers of worker processes (default: ${WORKER_COUNTS.join(',')})`,
    '--round-trip <ms>  delay each round trip to the server; leaves out dir, which has no server',
    '--blocked-worker   one worker blocks its event loop for 2 s of each round; on dir, it is the owner',
    '--commit-ms <ms>   delay each commit of PostgreSQL; leaves out the systems that do not use it',
    `--in-transaction   add each job in a transaction of the application; only ${WITH_TRANSACTIONS.join(', ')}`,
    '--bare-queue       remove each completed job, and have no delayed jobs',
  ],

  parse({ systems, workers, 'round-trip': roundTrip, 'commit-ms': commit, ...flags }) {
    const commitMs = typeof commit === 'string' ? positiveInteger('commit-ms', commit) : undefined;
    if (commitMs !== undefined && commitMs > MAX_COMMIT_MS) throw new Error(`--commit-ms is at most ${MAX_COMMIT_MS}`);
    const isInTransaction = flags['in-transaction'] === true;
    const roundTripMs = typeof roundTrip === 'string' ? positiveInteger('round-trip', roundTrip) : undefined;
    const whyNot = (name: SystemName): string | undefined => {
      if (!NAMES.includes(name)) return `unknown system ${name}`;
      if (roundTripMs !== undefined && name === 'dir')
        return '--round-trip does not apply to the system dir, which has no server';
      if (commitMs !== undefined && !ON_POSTGRES.includes(name))
        return `--commit-ms does not apply to the system ${name}, which does not use PostgreSQL`;
      if (isInTransaction && !WITH_TRANSACTIONS.includes(name))
        return `--in-transaction does not apply to the system ${name}`;
      return undefined;
    };
    const available = NAMES.filter((name) => whyNot(name) === undefined);
    const wanted = listOf(systems) ?? available;
    const invalid = wanted.find((name) => !available.includes(name as SystemName));
    if (invalid !== undefined) throw new Error(whyNot(invalid as SystemName));
    return {
      systems: available.filter((name) => wanted.includes(name)),
      workerCounts: listOf(workers)?.map((count) => positiveInteger('workers', count)) ?? WORKER_COUNTS,
      roundTripMs,
      hasBlockedWorker: flags['blocked-worker'] === true,
      commitMs,
      isInTransaction,
      keepsJobs: flags['bare-queue'] !== true,
    };
  },
};

function listOf(value: unknown): readonly string[] | undefined {
  return typeof value === 'string' ? value.split(',') : undefined;
}
