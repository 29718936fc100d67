import type { LoggerService } from '@nestjs/common';
import { serverErrorOf } from '../../common/postgres/index.js';
import { ErrorCode, errorMessage, MmmqError, postgresAddress } from '../../core/index.js';
import { ConnectionPool, TimeoutError } from './connection-pool.js';
import type { Row, Statement, Value } from './pipeline.js';
import type { PostgresOptions } from './postgres.options.js';

export type EngineLogger = Pick<LoggerService, 'log' | 'warn' | 'error'>;

/** The two loops that watch the database. Each has its own connection, so a busy pool delays neither. */
export type Watcher = 'poll' | 'heartbeat';

export interface CallOptions {
  /** The most bytes that the call transfers. They extend its timeout. */
  readonly bytes?: number;
  /** Gets the next free connection. */
  readonly isUrgent?: boolean;
}

const WATCHERS = 2;
const BYTES_PER_EXTRA_SECOND = 1024 * 1024;
const DISK_FULL = '53100';

/** The engine's access to PostgreSQL. Every call is one transaction, and throws IO or CLOSED. */
export class Database {
  /** `PostgreSQL at db:5432/shop`, without secrets. */
  readonly name: string;
  /** The server process and the tables that this node's state describes. Calls fail on any other. */
  incarnation: string | undefined;
  private readonly work: ConnectionPool;
  private readonly watch: ConnectionPool;
  private readonly outages = new Map<Watcher | 'data', string>();
  private isClosed = false;

  constructor(
    readonly options: PostgresOptions,
    private readonly logger: EngineLogger,
  ) {
    this.name = `PostgreSQL at ${postgresAddress(options.url)}`;
    this.work = new ConnectionPool(options.url, options.maxConnections - WATCHERS);
    this.watch = new ConnectionPool(options.url, WATCHERS);
  }

  /** Why calls currently fail without being sent. */
  get outage(): string | undefined {
    return this.outages.size === 0 ? undefined : (this.outages.get('data') ?? this.outages.values().next().value);
  }

  assertAvailable(): void {
    if (this.isClosed) throw new MmmqError(ErrorCode.CLOSED, 'the broker is stopped');
    if (this.outage !== undefined) throw new MmmqError(ErrorCode.IO, this.outage);
  }

  /** Logs a failure of background work, unless an outage explains it. */
  warn(problem: string): void {
    if (this.outage === undefined && !this.isClosed) this.logger.warn(`${problem}; retrying`);
  }

  query(text: string, values: readonly Value[] = [], options: CallOptions = {}): Promise<Row[]> {
    return this.transaction([{ text, values }], options);
  }

  /** @returns the rows of the last statement */
  async transaction(
    statements: readonly Statement[],
    { bytes = 0, isUrgent = false }: CallOptions = {},
  ): Promise<Row[]> {
    this.assertAvailable();
    const timeoutMs = this.timeoutOf(bytes);
    try {
      return await this.work.run([this.prelude(timeoutMs, this.incarnation), ...statements], timeoutMs, isUrgent);
    } catch (error) {
      throw this.failure(error);
    }
  }

  /** A call that is also made during an outage. Its result starts or ends one. It must be safe to repeat. */
  async probe(watcher: Watcher, statement: Statement, bytes = 0): Promise<Row[]> {
    if (this.isClosed) this.assertAvailable();
    const timeoutMs = this.timeoutOf(bytes);
    const statements = [this.prelude(timeoutMs), ASSERT_WRITABLE, statement];
    const run = (): Promise<Row[]> => this.watch.run(statements, timeoutMs, false);
    try {
      // One broken connection is not an outage.
      const rows = await run().catch((error: unknown) => {
        if (error instanceof TimeoutError || this.isClosed) throw error;
        this.watch.reset();
        return run();
      });
      if (this.outages.delete(watcher) && this.outage === undefined) this.logger.log(`${this.name} is available again`);
      return rows;
    } catch (error) {
      const failure = this.failure(error);
      this.startOutage(watcher, failure.message);
      throw failure;
    }
  }

  /** Rejects all further calls, because this node's state no longer matches the data. */
  abandon(reason: string): void {
    if (!this.outages.has('data')) this.logger.error(reason);
    this.outages.set('data', reason);
    this.work.reset();
  }

  /** Waits for the calls in progress. */
  async close(): Promise<void> {
    this.isClosed = true;
    await Promise.all([this.work.close(), this.watch.close()]);
  }

  private timeoutOf(bytes: number): number {
    return this.options.timeoutMs + 1000 * Math.floor(bytes / BYTES_PER_EXTRA_SECOND);
  }

  private startOutage(watcher: Watcher, reason: string): void {
    if (this.outage === undefined) this.logger.error(`${reason}; publishes are rejected until it works again`);
    this.outages.set(watcher, reason);
    this.work.reset();
    this.watch.reset();
  }

  /** The settings last for one transaction, because a pooler gives the session to other clients afterwards. */
  private prelude(timeoutMs: number, incarnation?: string): Statement {
    const { schema } = this.options;
    // The same expression as in the function `changes`.
    const current = `concat(extract(epoch FROM pg_postmaster_start_time()), '/', '"${schema}".cluster'::regclass::oid)`;
    const guard = `CASE WHEN ${current} <> '${incarnation}' THEN "${schema}".fail('${RESTARTED}') END`;
    return {
      text: `SELECT pg_catalog.set_config('search_path', '"${schema}", pg_temp', true),
        pg_catalog.set_config('statement_timeout', '${timeoutMs}', true), ${FIXED_SETTINGS}
        ${incarnation === undefined ? '' : `, ${guard}`}`,
    };
  }

  private failure(error: unknown): MmmqError {
    // A connection to a host with several addresses fails with an AggregateError, which has no message.
    const first: unknown = (error as Partial<AggregateError> | undefined)?.errors?.[0] ?? error;
    return new MmmqError(ErrorCode.IO, `${this.name} failed: ${errorMessage(first)}`, { cause: error });
  }
}

const RESTARTED = 'the database has restarted, and this node has not checked its data yet';

/** A standby that is still catching up would look like a server that has lost commits. */
const ASSERT_WRITABLE: Statement = {
  text: `SELECT CASE WHEN pg_catalog.current_setting('transaction_read_only') = 'on'
    THEN fail('the server is read-only, and the URL must lead to the primary') END`,
};

/** An ACK needs a synchronous commit. The plans must stay index scans while a new table grows without statistics. */
const FIXED_SETTINGS = [
  "CASE WHEN pg_catalog.current_setting('synchronous_commit') = 'off' THEN " +
    "pg_catalog.set_config('synchronous_commit', 'on', true) END",
  "pg_catalog.set_config('plan_cache_mode', 'force_generic_plan', true)",
  ...['enable_seqscan', 'enable_bitmapscan', 'jit'].map((name) => `pg_catalog.set_config('${name}', 'off', true)`),
].join(', ');

/** Converts the error of a call that writes, which may have committed although it failed. */
export function writeFailure(error: unknown): MmmqError {
  if (error instanceof MmmqError && error.code !== ErrorCode.IO) return error;
  const code = serverErrorOf(error).sqlState === DISK_FULL ? ErrorCode.DISK_FULL : ErrorCode.APPEND_FAILED;
  return new MmmqError(code, errorMessage(error), { cause: error });
}
