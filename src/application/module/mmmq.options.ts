import type { FactoryProvider, ModuleMetadata, Type } from '@nestjs/common';
import type { OperationsRouteOptions } from '../../broker/operations/operations.module.js';
import type { BrokerOptions, OperationsOptions } from '../../broker/settings/index.js';
import type { ListenerErrorContext } from '../../clients/consumer/index.js';
import type { ContextOptions, StagedRow } from '../../foundation/core/index.js';
import type { DurableOptions } from '../durable/index.js';
import type { LocalConsumerOptions, LocalOptions, LocalRouteOptions } from '../local/index.js';
import type { CurrentTransaction } from '../../foundation/transactions/index.js';

/** Events and jobs in a data directory. Several processes of one machine may name the same one. */
export interface DirectoryStore {
  /** The data directory, which is created if missing. A relative path is resolved against the working directory. */
  readonly dir: string;
  /**
   * How long startup waits for a process that holds the directory without sharing it. 0 to 3,600,000 ms. The default is
   * 10,000 more than `events.shutdownGraceMs`, so 15,000.
   */
  readonly lockWaitMs?: number | undefined;
  /** Bytes reserved for dead letters and checkpoints on a full disk. Default 4 MiB; 0 disables the reserve. */
  readonly reserveBytes?: number | undefined;
  /** Whether startup warns of a directory that will not survive a deploy, as in a container. Default true. */
  readonly warnIfEphemeral?: boolean | undefined;
  /**
   * Guarantees that only one process ever uses the directory, even during a deploy. A mount whose lock does not reach
   * other machines, such as Cloud Storage FUSE or NFS with `nolock`, is then accepted. Default false.
   */
  readonly singleProcess?: boolean | undefined;
  /**
   * Whether a write waits for one sync instead of two. No crash loses an acknowledged write either way. But after a
   * power failure, media damage in a log's last 1,024 entries cuts the log there, with a warning. Default true.
   */
  readonly deferIndexSync?: boolean | undefined;
  /**
   * The most threads that start while syncs keep waiting for Node's thread pool. Each takes about 10 MB, and ends after
   * 30 s without work. 0 to 64; 0 starts none. Default 8.
   */
  readonly syncThreads?: number | undefined;
  readonly postgres?: undefined;
}

/** Events and jobs in one schema of a PostgreSQL database. It needs the package `pg`. */
export interface PostgresStore {
  /** `url`, and the options of the connections. `maxConnections` is for events, and `maxJobConnections` for jobs. */
  readonly postgres: NonNullable<BrokerOptions['postgres']> & { readonly url: string };
  readonly dir?: undefined;
}

/** The access to a table of your own, with the primary key `id` and a long text `body`. */
export interface StagingTableOptions {
  /**
   * Inserts the row in the transaction of a tracked client. It gets the `manager` of TypeORM or the `tx` of Prisma.
   * Other libraries use `tableTransaction` instead.
   */
  insert?(row: StagedRow, transaction: unknown): PromiseLike<unknown>;
  /** Returns the committed rows with the lowest ids, at most `limit`. It must not read from a replica. */
  read(limit: number): PromiseLike<readonly StagedRow[]>;
  /** Deletes one row. Another process may have deleted it already. */
  remove(id: string): PromiseLike<unknown>;
}

/** The options of `LocalModule` that have another name in {@link MmmqOptions}. */
export type MovedOptions =
  | 'engine'
  | 'storage'
  | 'postgres'
  | 'kafka'
  | 'queues'
  | 'shared'
  | 'lockWaitMs'
  | 'listen'
  | 'currentTransaction'
  | 'consumer';

/** The options of `LocalModule` that do not say where the data is. */
export interface EventsOptions extends Omit<LocalOptions, MovedOptions>, LocalRouteOptions {
  /** How listeners are called. */
  readonly consumer?: Omit<LocalConsumerOptions, 'onListenerError'> | undefined;
}

/** Which finished jobs to keep: none with true, a number of them, or those within `count` and `age` in seconds. */
export type KeptJobs =
  | boolean
  | number
  | { readonly count?: number | undefined; readonly age?: number | undefined; readonly limit?: number | undefined };

/** BullMQ's `DefaultJobOptions`. They are repeated here, so that an application without BullMQ compiles. */
export interface JobDefaults {
  /** The most attempts of a job, including the first. Default 1. */
  readonly attempts?: number | undefined;
  /** The delay between attempts: milliseconds, or `{ type: 'exponential', delay: 1000 }`. Default 0. */
  readonly backoff?:
    | number
    | { readonly type: string; readonly delay?: number | undefined; readonly jitter?: number | undefined }
    | undefined;
  /** Milliseconds before a new job can start. Default 0. */
  readonly delay?: number | undefined;
  /** Jobs with 0 go first, then those with 1, and so on. Default 0. */
  readonly priority?: number | undefined;
  /** Adds each job to the front of its queue. Default false. */
  readonly lifo?: boolean | undefined;
  /** Like `jobs.removeOnComplete`, but stored with each job, so it overrides that option. */
  readonly removeOnComplete?: KeptJobs | undefined;
  /** Like `jobs.removeOnFail`, but stored with each job, so it overrides that option. */
  readonly removeOnFail?: KeptJobs | undefined;
  /** The most lines of `job.log` that a job keeps. Default: no limit. */
  readonly keepLogs?: number | undefined;
  /** The most stack traces of failed attempts that a job keeps. Default: no limit. */
  readonly stackTraceLimit?: number | undefined;
  /** The largest size of a job's data as JSON, in bytes. `jobs.limits.maxDataBytes` applies too. */
  readonly sizeLimit?: number | undefined;
  /** The job's creation time, in epoch milliseconds. Default: the time of the add. */
  readonly timestamp?: number | undefined;
  /** The group of each job, as `{ id }`. The groups of a queue take turns. */
  readonly group?: { readonly id: string | number } | undefined;
}

/** The options of `mmmqConnection` that do not say where the data is, and those of `BullModule.forRoot`. */
export interface JobsOptions {
  /** BullMQ's defaults for the jobs of every registered queue: `{ attempts: 3 }`. */
  readonly defaultJobOptions?: JobDefaults | undefined;
  /**
   * Which completed jobs each queue keeps: `{ count: 1000 }`, or `{ age: 3600 }` in seconds. It applies if neither the
   * job nor its worker has the option. By default, all are kept.
   */
  readonly removeOnComplete?: KeptJobs | undefined;
  /** Which failed jobs each queue keeps, in the form of `removeOnComplete`. By default, all are kept. */
  readonly removeOnFail?: KeptJobs | undefined;
  /** Raises or lowers the limits of the queues, such as `maxDataBytes`. They apply in the console too. */
  readonly limits?:
    Omit<NonNullable<BrokerOptions['queues']>, 'serve' | 'maxRequestBytes' | 'maxLongPolls'> | undefined;
  /** BullMQ's prefix of the queues' names. Default `bull`. */
  readonly prefix?: string | undefined;
  /** BullMQ's telemetry for every registered queue and its processors, such as `new BullMQOtel(…)`. */
  readonly telemetry?: object | undefined;
  /**
   * Starts the processors after the last startup hook. A hook that awaits a job starts those of its queue. Default
   * false, or true with `defaults: '0.7'`.
   */
  readonly startAfterHooks?: boolean | undefined;
  /**
   * Stops the processors, and waits for their jobs, before the first shutdown hook. With false, they take jobs until
   * `onApplicationShutdown`, so a hook can tell a job to end. Default true.
   */
  readonly drainBeforeHooks?: boolean | undefined;
  /**
   * Resumes a stopped processor during a shutdown while the process waits for a job of its queue. With false, it stays
   * stopped, and a wait for a job that cannot run is rejected after a grace period, not a minute. Default true.
   */
  readonly drainAwaitedJobs?: boolean | undefined;
}

/** The options of `OperationsModule`. One of `auth`, `guards` and `devSignIn` must protect the routes. */
export interface ConsoleOptions extends OperationsOptions, OperationsRouteOptions {
  /** The prefix of `/console`, `/admin/v1`, `/metrics` and `/docs`. With `/`, they have none. Default `/mmmq`. */
  readonly path?: string | undefined;
}

/** A failed attempt of a listener. */
export interface ListenerFailure extends ListenerErrorContext {
  readonly kind: 'listener';
  /** True if an event could not be stored for a durable handler. `attempt` is then 0, and `offset` is -1. */
  readonly isNotStored?: boolean | undefined;
}

/** A failed attempt of a job. */
export interface JobFailure {
  readonly kind: 'job';
  readonly queue: string;
  /** The job's name. */
  readonly name: string;
  readonly id: string;
  /** The job's data. */
  readonly data: unknown;
  /** The attempt that failed, from 1. */
  readonly attempt: number;
  /** Whether no attempt follows. */
  readonly isLastAttempt: boolean;
}

/** What `onError` gets with an error. */
export type Failure = ListenerFailure | JobFailure;

/** A provider whose class can be given as `onError`. */
export interface ErrorHandler {
  onError(error: unknown, failure: Failure): unknown;
}

/** Options of `MmmqModule.forRoot`. All are optional. */
export interface MmmqOptions extends DurableOptions {
  /**
   * Selects the defaults that this release recommends. An option that you set wins, and a released set never changes.
   * By default, those of 0.6 apply.
   */
  readonly defaults?: '0.7' | undefined;
  /**
   * Where events and jobs are kept: a directory or a PostgreSQL URL. `{ dir }` and `{ postgres: { url } }` take further
   * options. Default `./data`. The value `undefined` fails startup, so that an unset variable cannot put the data into
   * that directory.
   */
  readonly store?: string | DirectoryStore | PostgresStore | undefined;
  /**
   * Whether memory replaces a directory under Jest and Vitest, unless `NODE_ENV` is `production`. By default, a test
   * uses the directory and gets a warning, which false turns off. With `defaults: '0.7'`, the default is true.
   */
  readonly memoryInTests?: boolean | undefined;
  /** Delivery, retention, schedules and limits of events. */
  readonly events?: EventsOptions | undefined;
  /**
   * Keeps BullMQ's jobs in the store, and replaces `BullModule.forRoot`. It needs BullMQ 6. It is off unless you ask
   * for it, because an application may keep its jobs on Redis. Default false.
   */
  readonly jobs?: boolean | JobsOptions | undefined;
  /** Serves the console at `/mmmq/console`, with the admin API and the metrics. Default false. */
  readonly console?: false | ConsoleOptions | undefined;
  /**
   * False makes a process that runs no listener and no `@Processor`, such as a web server or a script. It leaves
   * schedules, delayed messages and retention to the other processes. Broadcasts still arrive. Default true.
   */
  readonly work?: boolean | undefined;
  /**
   * Returns the caller's open transaction, or undefined if it has none. `produce`, `produceBatch`, `add` and `addBulk`
   * join it, unless they are inside `withoutTransaction`. The store must be the transaction's PostgreSQL database,
   * unless you set `stagingTable`.
   *
   *     currentTransaction: () => (txHost.isTransactionActive() ? prismaTransaction(txHost.tx) : undefined)
   */
  readonly currentTransaction?: CurrentTransaction | undefined;
  /**
   * Lets events and jobs commit with any database, such as MySQL, MongoDB or SQLite. They go into one table of yours,
   * and mmmq forwards them to its store after the commit. Default: none.
   */
  readonly stagingTable?: StagingTableOptions | undefined;
  /** Carries values such as the tenant from each `produce` and `add` to the listeners and processors. */
  readonly context?: ContextOptions | undefined;
  /**
   * Gets the error of each failed attempt of a listener or a job, also of a hang or a crash that was the last attempt.
   * It is not awaited, and cannot change what happens to the message or the job.
   *
   *     onError: (error, { attempt }) => attempt === 1 && Sentry.captureException(error)
   *
   * It may be the class of a provider with the method `onError`. That provider may inject `Producer` or a queue.
   */
  readonly onError?: ((error: unknown, failure: Failure) => unknown) | Type<ErrorHandler> | undefined;
}

/**
 * Options of `MmmqModule.forRootAsync`. Any option may be given next to the factory, and the factory's result is added
 * to those, also within `events`, `jobs` and `console`.
 *
 * Nest needs some before it runs the factory: whether there are `jobs` and a `console`, and the options of routes. So
 * give `jobs: true` and `console: {}` here, with any `path`, `guards`, `decorators`, `devSignIn` and `imports`.
 */
export interface MmmqModuleAsyncOptions
  extends MmmqOptions, Pick<ModuleMetadata, 'imports'>, Pick<FactoryProvider<MmmqOptions>, 'inject' | 'useFactory'> {}
