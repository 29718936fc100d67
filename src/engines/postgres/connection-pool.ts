import type { Client, ClientConfig } from 'pg';
import { RunningTimer, Semaphore, WaitEnd } from '../../common/async/index.js';
import { isolatedClientClass, loadPg } from '../../common/postgres/index.js';
import { type Row, type Statement, transact } from './pipeline.js';
import type { PostgresOptions } from './postgres.options.js';

export const APPLICATION_NAME = 'mmmq-broker';

/** Keeps a firewall from silently dropping an idle connection, whose next call would time out. */
const KEEP_ALIVE = { keepAlive: true, keepAliveInitialDelayMillis: 30_000 };

/** The server did not respond in time. The transaction may still commit. */
export class TimeoutError extends Error {
  readonly code: string = 'ETIMEDOUT';
}

/** Reports each call that takes longer than a time. */
export interface SlowCalls {
  readonly afterMs: number;
  report(): void;
}

/** Connections that run one transaction at a time. A connection is closed after any failure. */
export class ConnectionPool {
  private readonly clientClass: ReturnType<typeof isolatedClientClass>;
  private readonly permits: Semaphore;
  private readonly waiting = new Set<WaitEnd>();
  private readonly running = new Set<(error: unknown) => void>();
  private idle: Client[] = [];

  constructor(
    private readonly options: Pick<PostgresOptions, 'url' | 'password'>,
    size: number,
    private readonly slow: SlowCalls,
  ) {
    // First by this name, so that a missing driver is reported for the engine.
    loadPg('postgres engine');
    this.clientClass = isolatedClientClass();
    this.permits = new Semaphore(size);
  }

  /** @param timeoutMs covers connecting and the transaction, but not the wait for a free connection */
  async run(statements: readonly Statement[], timeoutMs: number, isUrgent: boolean): Promise<Row[]> {
    if (!this.permits.tryAcquire()) await this.wait(isUrgent);
    try {
      return await this.runNow(statements, timeoutMs);
    } finally {
      this.permits.release();
    }
  }

  /** Rejects the calls that wait, and closes the idle connections, which an outage may have broken silently. */
  reset(): void {
    for (const wait of this.waiting) wait.end();
    for (const client of this.idle.splice(0)) destroy(client);
  }

  /** Rejects the calls that were sent. They may still commit. */
  abort(error: unknown): void {
    for (const reject of this.running) reject(error);
  }

  /** Waits for the accepted calls. Call it once. */
  async close(): Promise<void> {
    for (let held = 0; held < this.permits.permits; held += 1) await this.permits.acquire();
    for (const client of this.idle.splice(0)) {
      // A server that hangs would never confirm the end.
      void client.end().catch(() => undefined);
      client.connection.stream.end(() => destroy(client));
    }
  }

  private async wait(isUrgent: boolean): Promise<void> {
    const signal = new WaitEnd(NO_CONNECTION);
    this.waiting.add(signal);
    try {
      await this.permits.acquire({ isUrgent, signal });
    } finally {
      this.waiting.delete(signal);
    }
  }

  private async runNow(statements: readonly Statement[], timeoutMs: number): Promise<Row[]> {
    const reused = this.idle.pop();
    const client = reused ?? this.newClient();
    let timer: RunningTimer | undefined;
    let abort!: (error: unknown) => void;
    try {
      const rows = await new Promise<Row[]>((resolve, reject) => {
        this.running.add((abort = reject));
        const expire = (): void => reject(new TimeoutError(`no response within ${timeoutMs} ms`));
        timer = new RunningTimer(this.slow.afterMs, () => {
          timer = new RunningTimer(Math.max(0, timeoutMs - this.slow.afterMs), expire);
          this.slow.report();
        });
        const work = (): Promise<Row[]> => transact(client, statements);
        (reused === undefined ? client.connect().then(work) : work()).then(resolve, reject);
      });
      this.idle.push(client);
      return rows;
    } catch (error) {
      destroy(client);
      throw error;
    } finally {
      timer?.clear();
      this.running.delete(abort);
    }
  }

  private newClient(): Client {
    const client = new this.clientClass(clientConfigOf(this.options));
    client.on('error', () => {
      this.idle = this.idle.filter((each) => each !== client);
      destroy(client);
    });
    return client;
  }
}

export function clientConfigOf({ url, password }: Pick<PostgresOptions, 'url' | 'password'>): ClientConfig {
  return { connectionString: url, password, application_name: APPLICATION_NAME, ...KEEP_ALIVE };
}

const NO_CONNECTION = new Error('the database became unavailable before a connection was free');

function destroy(client: Client): void {
  client.connection.stream.destroy();
}
