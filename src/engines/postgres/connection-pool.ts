import type { Client } from 'pg';
import { Semaphore, WaitEnd } from '../../common/async/index.js';
import { isolatedClientClass, loadPg } from '../../common/postgres/index.js';
import { type Row, type Statement, transact } from './pipeline.js';

/** Keeps a firewall from silently dropping an idle connection, whose next call would time out. */
const KEEP_ALIVE = { keepAlive: true, keepAliveInitialDelayMillis: 30_000 };

/** The server did not respond in time. The transaction may still commit. */
export class TimeoutError extends Error {}

/** Connections that run one transaction at a time. A connection is closed after any failure. */
export class ConnectionPool {
  private readonly clientClass: ReturnType<typeof isolatedClientClass>;
  private readonly permits: Semaphore;
  private readonly waiting = new Set<WaitEnd>();
  private idle: Client[] = [];

  constructor(
    private readonly url: string,
    size: number,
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
    let timer: NodeJS.Timeout | undefined;
    try {
      const rows = await new Promise<Row[]>((resolve, reject) => {
        // Timers run before I/O. If this process was stalled, the response may have arrived already.
        timer = setTimeout(
          () => setImmediate(() => reject(new TimeoutError(`no response within ${timeoutMs} ms`))),
          timeoutMs,
        );
        const work = (): Promise<Row[]> => transact(client, statements);
        (reused === undefined ? client.connect().then(work) : work()).then(resolve, reject);
      });
      this.idle.push(client);
      return rows;
    } catch (error) {
      destroy(client);
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  private newClient(): Client {
    const client = new this.clientClass({ connectionString: this.url, application_name: 'mmmq-broker', ...KEEP_ALIVE });
    client.on('error', () => {
      this.idle = this.idle.filter((each) => each !== client);
      destroy(client);
    });
    return client;
  }
}

const NO_CONNECTION = new Error('the database became unavailable before a connection was free');

function destroy(client: Client): void {
  client.connection.stream.destroy();
}
