import type { Job, KeepJobs, QueueBase, Worker } from 'bullmq';
import { directoryProblem, guaranteeSingleProcess, realPathOf } from '../../foundation/common/file-system/index.js';
import { type IntegerRule, isObject, OptionRules } from '../../foundation/common/options/index.js';
import {
  basicAuthorizationOf,
  BROKER_SCHEMA,
  brokerSchemaProblem,
  CALLER,
  type CallerOptions,
  postgresUrlProblem,
  type WithCaller,
} from '../../foundation/core/index.js';
import type { Location } from '../queues/connection/index.js';
import { DEFAULT_LIMITS, HIGHEST_LIMITS, type KeepRule, type QueueLimits } from '../queues/model/index.js';
import { CURRENT_TRANSACTION_RULE, type CurrentTransaction } from '../../foundation/transactions/index.js';
import type { DemandListener } from './demand-watch.js';
import type { ManagedWorker } from './managed-worker.js';

export interface CommonConnectionOptions {
  /** Raises or lowers the limits for the calls of this connection. */
  readonly limits?: Partial<QueueLimits> | undefined;
  /**
   * Which completed jobs each queue keeps, as in the job option of this name: `{ count: 1000 }`, or `{ age: 3600 }` in
   * seconds. It applies if neither the job nor its worker has the option. By default, all are kept.
   */
  readonly removeOnComplete?: boolean | number | KeepJobs | undefined;
  /**
   * Which failed jobs each queue keeps, in the form of `removeOnComplete`. That includes the jobs that this connection
   * cancels. By default, all are kept.
   */
  readonly removeOnFail?: boolean | number | KeepJobs | undefined;
  /**
   * Lets `inTransaction` and `completeInTransaction` work without a handle, as inside `@Transactional()`:
   * `() => typeOrmTransaction(txHost.tx)`. `queue.add` joins it only under `MmmqModule`.
   */
  readonly currentTransaction?: CurrentTransaction | undefined;
  /**
   * With true, the workers of this connection never run.
   * @internal
   */
  readonly takesNoWork?: boolean | undefined;
  /**
   * Called after each failed attempt of a worker of this connection.
   * @internal
   */
  readonly onFailed?: ((job: Job, error: unknown) => void) | undefined;
  /**
   * Called for each object of BullMQ that is created on this connection.
   * @internal
   */
  readonly onClient?: ((client: ConnectionClient) => void) | undefined;
  /** @internal */
  readonly demand?: DemandListener | undefined;
}

/** Jobs in a data directory. Several processes of one machine may name the same one. */
export interface DirectoryConnection extends CommonConnectionOptions {
  /** The data directory, which is created if missing. A `LocalModule` or `BrokerModule` may use it too. */
  readonly dir: string;
  /** With false, this process never owns the directory, and needs another that does. Default true. */
  readonly serve?: boolean | undefined;
  /**
   * How long to wait for a directory that no process serves, as after a restart. Default 15,000. At most one hour.
   * Calls after the first wait as long, within 30 seconds to five minutes. An owner that is still reading its jobs
   * is waited for beyond this.
   */
  readonly lockWaitMs?: number | undefined;
  /** Whether to warn of a directory that will not survive a deploy, as in a container. Default true. */
  readonly warnIfEphemeral?: boolean | undefined;
  /**
   * Guarantees that only one process ever uses the directory, even during a deploy. A mount whose lock does not reach
   * other machines, such as Cloud Storage FUSE or NFS with `nolock`, is then accepted. Default false.
   */
  readonly singleProcess?: boolean | undefined;
  /**
   * Whether a write waits for one sync instead of two. No crash loses an acknowledged write either way. But after a
   * power failure, media damage in a log's last 1,024 entries cuts the log there, with a warning. Default false.
   * Beside a broker on the directory, that broker's setting applies.
   */
  readonly deferIndexSync?: boolean | undefined;
  readonly memory?: undefined;
  readonly url?: undefined;
  readonly postgres?: undefined;
}

/** Jobs in memory, for tests. They are gone when the last queue or worker with this name closes. */
export interface MemoryConnection extends CommonConnectionOptions {
  /** Connections with the same name share their jobs. */
  readonly memory: string;
  readonly dir?: undefined;
  readonly url?: undefined;
  readonly postgres?: undefined;
}

/** Jobs in a broker. */
export interface BrokerConnection extends CommonConnectionOptions {
  /**
   * The broker's URL, or the URLs of several brokers on one PostgreSQL schema. A URL with a path, such as
   * `http://app:3000/work`, names the queues' routes in place of `/queues`. A user and a password in the URL are sent
   * as Basic authentication, for a proxy.
   */
  readonly url: string | readonly string[];
  /** A token with the scope `queue:<pattern>`. */
  readonly token?: string | undefined;
  /**
   * How long a producer's call is repeated while no broker responds. Default 30,000. At most five minutes. The call
   * then rejects with `MMMQ_INDETERMINATE`, or with `MMMQ_NOT_STORED` if it is known to have reached none.
   */
  readonly retryForMs?: number | undefined;
  readonly dir?: undefined;
  readonly memory?: undefined;
  readonly postgres?: undefined;
}

/** Jobs in PostgreSQL. Each process connects to the database itself. */
export interface PostgresConnection extends CommonConnectionOptions {
  readonly postgres: {
    /** `postgres://user:password@host:5432/database` */
    readonly url: string;
    /**
     * The schema of the jobs, which is created if missing. Brokers with the same schema share them. Default
     * `mmmq_broker`.
     */
    readonly schema?: string | undefined;
    /** Returns the current password. It is called for each new connection, and replaces that of the URL. */
    readonly password?: (() => string | Promise<string>) | undefined;
    /** The timeout of a database call, plus one second per MiB that it transfers. Default 5,000. */
    readonly timeoutMs?: number | undefined;
    /** How often to look for other processes' changes if `LISTEN` does not work, as behind a pooler. Default 50. */
    readonly pollIntervalMs?: number | undefined;
    /** The most connections of this process. With fewer than 3, waiting workers poll instead of `LISTEN`. Default 5. */
    readonly maxConnections?: number | undefined;
  };
  readonly dir?: undefined;
  readonly memory?: undefined;
  readonly url?: undefined;
}

/** Where the jobs are. */
export type MmmqConnectionOptions = DirectoryConnection | MemoryConnection | BrokerConnection | PostgresConnection;

/** Which finished jobs to keep if neither a job nor its worker says so. */
export type Retention = Readonly<Record<'removeOnComplete' | 'removeOnFail', KeepRule>>;

export interface ConnectionSettings {
  readonly location: Location;
  readonly limits: QueueLimits;
  readonly retention: Retention;
  /** Whether either option is set, even to `false`. A process that only adds jobs may leave them to the workers. */
  readonly hasRetention: boolean;
  readonly currentTransaction?: CurrentTransaction | undefined;
  readonly caller?: CallerOptions | undefined;
}

/** Marks the result of `mmmqConnection`. Options get copied, so it is an ordinary property. */
export const MARK = 'mmmq';
/** The option of ioredis that replaces its socket. */
export const REDIS_CONNECTOR = 'Connector';

const EXAMPLE = "pass { dir: './data' }, or { memory: 'test' } in tests";
const REDIS_OPTIONS = ['host', 'port', 'path', 'sentinels'];
/** Options that only tune ioredis. BullMQ's guides and many applications add them to every connection. */
const REDIS_TUNING = `autoPipeliningIgnoredCommands autoResendUnfulfilledCommands autoResubscribe blockingTimeout
  commandTimeout connectionName connectTimeout disableClientInfo disconnectTimeout enableAutoPipelining
  enableOfflineQueue enableReadyCheck family keepAlive lazyConnect maxLoadingRetryTime maxRetriesPerRequest noDelay
  reconnectOnError retryStrategy showFriendlyErrorStack skipVersionCheck socketTimeout`.split(/\s+/);
const IGNORED = [MARK, 'takesNoWork', 'onFailed', 'onClient', 'demand', REDIS_CONNECTOR, ...REDIS_TUNING];
const LOCK_WAIT: IntegerRule = { min: 0, max: 3_600_000, byDefault: 15_000 };
/** A broker keeps the receipt of a call for ten minutes. */
const RETRY_FOR: IntegerRule = { min: 0, max: 300_000, byDefault: 30_000 };
const POSTGRES_TIMEOUT: IntegerRule = { min: 100, max: 600_000, byDefault: 5_000 };
const POLL_INTERVAL: IntegerRule = { min: 1, max: 10_000, byDefault: 50 };
const POSTGRES_CONNECTIONS: IntegerRule = { min: 1, max: 1_000, byDefault: 5 };
const KEPT: IntegerRule = { min: 0, max: Number.MAX_SAFE_INTEGER, byDefault: 0 };

const LIMIT_RULES = Object.fromEntries(
  Object.entries(DEFAULT_LIMITS).map(([name, byDefault]) => {
    const max = HIGHEST_LIMITS[name as keyof QueueLimits];
    return [name, { min: 1, max, byDefault }];
  }),
) as Record<keyof QueueLimits, IntegerRule>;

/** The options that go with each kind of connection. */
const KINDS = {
  dir: ['serve', 'lockWaitMs', 'warnIfEphemeral', 'singleProcess', 'deferIndexSync'],
  memory: [],
  url: ['token', 'retryForMs'],
  postgres: [],
} as const;
type Kind = keyof typeof KINDS;
const KIND_NAMES = Object.keys(KINDS) as Kind[];
const COMMON = ['limits', 'removeOnComplete', 'removeOnFail', 'currentTransaction'];

/** @throws {InvalidValueError} with the invalid option and the remedy */
export function connectionSettings(given: unknown, origin: string): ConnectionSettings {
  const rules = new OptionRules(origin);
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw rules.invalid('', undefined, `must be an object; ${EXAMPLE}`);
  const redisOption = REDIS_OPTIONS.find((name) => name in given);
  if (redisOption !== undefined)
    throw rules.invalid(redisOption, undefined, `is an option of Redis, and mmmq needs no server; ${EXAMPLE}`);
  rules.object('', given, [...KIND_NAMES, ...Object.values(KINDS).flat(), ...COMMON], IGNORED);
  const isSet = (option: string): boolean => (given as Record<string, unknown>)[option] !== undefined;
  const [kind, second] = KIND_NAMES.filter(isSet);
  if (kind === undefined || second !== undefined)
    throw rules.invalid('', undefined, `must have exactly one of dir, memory, url and postgres; ${EXAMPLE}`);
  for (const other of KIND_NAMES) {
    const stray = other === kind ? undefined : KINDS[other].find(isSet);
    if (stray !== undefined) throw rules.invalid(stray, undefined, `applies only with ${other}; remove it`);
  }
  const options = given as MmmqConnectionOptions;
  const { limits = {}, currentTransaction } = options;
  if (currentTransaction !== undefined && typeof currentTransaction !== 'function')
    throw rules.invalid('currentTransaction', undefined, CURRENT_TRANSACTION_RULE);
  rules.object('limits', limits, Object.keys(LIMIT_RULES));
  return {
    location: locationOf(options, rules),
    currentTransaction,
    caller: (given as WithCaller)[CALLER],
    limits: rules.integers('limits', limits, LIMIT_RULES),
    retention: {
      removeOnComplete: keptOf('removeOnComplete', options.removeOnComplete, rules),
      removeOnFail: keptOf('removeOnFail', options.removeOnFail, rules),
    },
    hasRetention: (options.removeOnComplete ?? options.removeOnFail ?? null) !== null,
  };
}

function keptOf(option: string, given: unknown, rules: OptionRules): KeepRule {
  if (given === undefined || given === null || given === false) return {};
  if (given === true) return { count: 0 };
  if (typeof given === 'number') return { count: rules.integer(option, given, KEPT) };
  const forms = 'must be true, false, a number of jobs, or an object with count or age, such as { count: 1000 }';
  if (!isObject(given)) throw rules.invalid(option, given, forms);
  rules.object(option, given, ['count', 'age', 'limit']);
  const fields = Object.entries(given).filter(([, value]) => value !== undefined && value !== null);
  if (fields.every(([name]) => name === 'limit')) throw rules.invalid(option, undefined, forms);
  const checked = fields.map(([name, value]) => {
    const min = name === 'limit' ? 1 : 0;
    return [name, rules.integer(`${option}.${name}`, value as number, { ...KEPT, min })] as const;
  });
  return Object.fromEntries(checked);
}

function locationOf(options: MmmqConnectionOptions, rules: OptionRules): Location {
  if (options.dir !== undefined) return directoryOf(options, rules);
  if (options.url !== undefined) return brokerOf(options, rules);
  if (options.postgres !== undefined) return postgresOf(options, rules);
  return { memory: nameOf('memory', options.memory, rules) };
}

function nameOf(option: string, name: unknown, rules: OptionRules): string {
  if (typeof name === 'string' && name.trim() !== '' && !name.includes('\0')) return name;
  throw rules.invalid(option, name, `must be a non-empty string; ${EXAMPLE}`);
}

function directoryOf(options: DirectoryConnection, rules: OptionRules): Location {
  const {
    dir,
    serve = true,
    lockWaitMs,
    warnIfEphemeral = true,
    singleProcess = false,
    deferIndexSync = false,
  } = options;
  const problem = directoryProblem(nameOf('dir', dir, rules));
  if (problem !== undefined)
    throw rules.invalid('dir', dir, `${problem}; set dir to a directory that this process can write to or create`);
  for (const [option, value] of Object.entries({ serve, warnIfEphemeral, singleProcess, deferIndexSync }))
    rules.boolean(option, value);
  if (singleProcess) guaranteeSingleProcess(dir);
  return {
    dir: realPathOf(dir),
    serve,
    deferIndexSync,
    lockWaitMs: rules.integer('lockWaitMs', lockWaitMs, LOCK_WAIT),
  };
}

function brokerOf({ url, token, retryForMs }: BrokerConnection, rules: OptionRules): Location {
  const urls = (Array.isArray(url) ? url : [url]).map((text: unknown) => {
    const parsed = typeof text === 'string' && URL.canParse(text) ? new URL(text) : undefined;
    // The value may hold a password, so the errors omit it.
    if (parsed?.protocol.startsWith('redis') === true)
      throw rules.invalid('url', undefined, `is a URL of Redis; pass that of an mmmq broker, or ${EXAMPLE}`);
    if (parsed?.protocol.startsWith('postgres') === true)
      throw rules.invalid('url', undefined, 'is a URL of PostgreSQL; pass it as { postgres: { url } }');
    if (parsed?.protocol !== 'http:' && parsed?.protocol !== 'https:')
      throw rules.invalid('url', undefined, "must be a broker's URL such as http://localhost:3000, or a list of them");
    if (parsed.search + parsed.hash !== '')
      throw rules.invalid('url', undefined, 'must have no query or fragment; use the option token');
    return parsed.href.replace(/[/?#]+$/, '');
  });
  if (urls.length === 0) throw rules.invalid('url', undefined, 'must not be an empty list');
  const [login, ...others] = urls.map((each) => basicAuthorizationOf(new URL(each)));
  if (others.some((other) => other !== login))
    throw rules.invalid('url', undefined, 'must have the same user and password in every URL');
  if (login !== undefined && token !== undefined)
    throw rules.invalid('token', undefined, 'cannot be combined with a user or a password in url');
  if (token !== undefined && (typeof token !== 'string' || !/^[!-~]+$/.test(token)))
    throw rules.invalid('token', undefined, 'must be a non-empty string of visible ASCII characters');
  return { url: urls, token, retryForMs: rules.integer('retryForMs', retryForMs, RETRY_FOR) };
}

function postgresOf({ postgres }: PostgresConnection, rules: OptionRules): Location {
  rules.object('postgres', postgres, ['url', 'schema', 'password', 'timeoutMs', 'pollIntervalMs', 'maxConnections']);
  const { url, schema = BROKER_SCHEMA, password } = postgres;
  const urlProblem = postgresUrlProblem(typeof url === 'string' ? url : '');
  if (urlProblem !== undefined) throw rules.invalid('postgres.url', undefined, urlProblem);
  const schemaProblem = brokerSchemaProblem(typeof schema === 'string' ? schema : '');
  if (schemaProblem !== undefined) throw rules.invalid('postgres.schema', schema, schemaProblem);
  if (password !== undefined && typeof password !== 'function')
    throw rules.invalid('postgres.password', undefined, 'must be a function; put a fixed password in the URL');
  const timeoutMs = rules.integer('postgres.timeoutMs', postgres.timeoutMs, POSTGRES_TIMEOUT);
  const pollIntervalMs = rules.integer('postgres.pollIntervalMs', postgres.pollIntervalMs, POLL_INTERVAL);
  const maxConnections = rules.integer('postgres.maxConnections', postgres.maxConnections, POSTGRES_CONNECTIONS);
  return { postgres: { url, schema, password, timeoutMs, pollIntervalMs, maxConnections } };
}

/**
 * An object of BullMQ, whose constructor is still running.
 * @internal
 */
export interface ConnectionClient {
  readonly owner: Worker | QueueBase;
  readonly session: { once(event: 'close', listener: () => void): unknown };
  /** Set for a worker that takes jobs. */
  readonly managed: ManagedWorker | undefined;
}
