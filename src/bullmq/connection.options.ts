import type { Location } from '../broker/queue-places/index.js';
import { DEFAULT_LIMITS, type QueueLimits } from '../broker/queues/index.js';
import { directoryProblem, realPathOf } from '../common/file-system/index.js';
import { type IntegerRule, OptionRules } from '../common/options/index.js';

export interface CommonConnectionOptions {
  /** Raises or lowers the limits for the calls of this connection. */
  readonly limits?: Partial<QueueLimits> | undefined;
}

/** Jobs in a data directory. */
export interface DirectoryConnection extends CommonConnectionOptions {
  /** Created if missing. A `LocalModule` or `BrokerModule` of the same process may use it too. */
  readonly dir: string;
  /** How long to wait for another process to release the directory, as after a restart. Default 15,000. */
  readonly lockWaitMs?: number | undefined;
  readonly memory?: undefined;
}

/** Jobs in memory, for tests. They are gone when the last queue or worker with this name closes. */
export interface MemoryConnection extends CommonConnectionOptions {
  /** Connections with the same name share their jobs. */
  readonly memory: string;
  readonly dir?: undefined;
}

/** Where the jobs are. */
export type MmmqConnectionOptions = DirectoryConnection | MemoryConnection;

export interface ConnectionSettings {
  readonly location: Location;
  readonly limits: QueueLimits;
}

/** Marks the result of `mmmqConnection`. It is an ordinary property, because options get copied. */
export const MARK = 'mmmq';
/** The option of ioredis that replaces its socket. */
export const REDIS_CONNECTOR = 'Connector';

const EXAMPLE = "pass { dir: './data' }, or { memory: 'test' } in tests";
const REDIS_OPTIONS = ['host', 'port', 'url', 'path', 'sentinels'];
const LOCK_WAIT: IntegerRule = { min: 0, max: 3_600_000, byDefault: 15_000 };
/** The longest string in Node.js is twice as long, and a text is copied into others. */
const MAX_DATA_BYTES = 128 * 1024 * 1024;
/** The capacity of a `Map`. */
const MAX_JOBS = 16_000_000;

const LIMIT_RULES = Object.fromEntries(
  Object.entries(DEFAULT_LIMITS).map(([name, byDefault]) => {
    const max = { maxDataBytes: MAX_DATA_BYTES, maxJobs: MAX_JOBS }[name] ?? Number.MAX_SAFE_INTEGER;
    return [name, { min: 1, max, byDefault }];
  }),
) as Record<keyof QueueLimits, IntegerRule>;

/** @throws {InvalidValueError} with the invalid option and the remedy */
export function connectionSettings(given: unknown, origin: string): ConnectionSettings {
  const rules = new OptionRules(origin);
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw rules.invalid('', undefined, `must be an object; ${EXAMPLE}`);
  const redisOption = REDIS_OPTIONS.find((name) => name in given);
  if (redisOption !== undefined)
    throw rules.invalid(redisOption, undefined, `is an option of Redis, and mmmq needs no server; ${EXAMPLE}`);
  rules.object('', given, ['dir', 'memory', 'lockWaitMs', 'limits'], [MARK, REDIS_CONNECTOR]);
  const {
    dir,
    memory,
    lockWaitMs,
    limits = {},
  } = given as Partial<Omit<DirectoryConnection, 'memory'>> & { memory?: string };
  if ((dir === undefined) === (memory === undefined))
    throw rules.invalid('', undefined, `must have either dir or memory; ${EXAMPLE}`);
  const [option, name] = dir === undefined ? ['memory', memory] : ['dir', dir];
  if (typeof name !== 'string' || name.trim() === '' || name.includes('\0'))
    throw rules.invalid(option, name, `must be a non-empty string; ${EXAMPLE}`);
  rules.object('limits', limits, Object.keys(LIMIT_RULES));
  const waitMs = rules.integer('lockWaitMs', lockWaitMs, LOCK_WAIT);
  const problem = dir === undefined ? undefined : directoryProblem(name);
  if (problem !== undefined)
    throw rules.invalid('dir', name, `${problem}; set dir to a directory that this process can write to or create`);
  return {
    location: dir === undefined ? { memory: name } : { dir: realPathOf(name), lockWaitMs: waitMs },
    limits: rules.integers('limits', limits, LIMIT_RULES),
  };
}
