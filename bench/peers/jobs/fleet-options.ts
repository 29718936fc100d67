import { positiveInteger, type OwnOptions } from '../../harness/command-line.js';

/** The label of each system in the tables, keyed by its name on the command line. */
export const SYSTEMS = {
  dir: 'mmmq { dir }',
  url: 'mmmq { url }',
  postgres: 'mmmq { postgres }',
  redis: 'Redis in memory',
  'redis-fsync': 'Redis, appendfsync always',
  'bullmq-postgres': 'BullMQ on PostgreSQL',
  'pg-boss': 'pg-boss',
  'graphile-worker': 'graphile-worker',
} as const;

export type SystemName = keyof typeof SYSTEMS;

export interface FleetOptions {
  readonly systems: readonly SystemName[];
  readonly workerCounts: readonly number[];
  /** The delay that a proxy adds to each round trip to the server. Without it, there is no proxy. */
  readonly roundTripMs: number | undefined;
  readonly hasBlockedWorker: boolean;
}

const NAMES = Object.keys(SYSTEMS) as SystemName[];
const WORKER_COUNTS = [2, 6, 12];

export const FLEET_OPTIONS: OwnOptions<FleetOptions> = {
  benchmark: 'fleet',
  flags: {
    systems: { type: 'string' },
    workers: { type: 'string' },
    'round-trip': { type: 'string' },
    'blocked-worker': { type: 'boolean' },
  },
  usage: [
    '\noptions of fleet:',
    `--systems <a,b>    any of ${NAMES.join(', ')} (default: all)`,
    `--workers <n,m>    numbers of worker processes (default: ${WORKER_COUNTS.join(',')})`,
    '--round-trip <ms>  delay each round trip to the server; leaves out dir, which has no server',
    '--blocked-worker   one worker blocks its event loop for 2 s of each round; on dir, it is the owner',
  ],

  parse({ systems, workers, 'round-trip': roundTrip, 'blocked-worker': hasBlockedWorker }) {
    const roundTripMs = typeof roundTrip === 'string' ? positiveInteger('round-trip', roundTrip) : undefined;
    const available = NAMES.filter((name) => name !== 'dir' || roundTripMs === undefined);
    const wanted = listOf(systems) ?? available;
    const invalid = wanted.find((name) => !available.includes(name as SystemName));
    if (invalid === 'dir') throw new Error('--round-trip does not apply to the system dir, which has no server');
    if (invalid !== undefined) throw new Error(`unknown system ${invalid}`);
    return {
      systems: available.filter((name) => wanted.includes(name)),
      workerCounts: listOf(workers)?.map((count) => positiveInteger('workers', count)) ?? WORKER_COUNTS,
      roundTripMs,
      hasBlockedWorker: hasBlockedWorker === true,
    };
  },
};

function listOf(value: unknown): readonly string[] | undefined {
  return typeof value === 'string' ? value.split(',') : undefined;
}
