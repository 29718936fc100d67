import type { Client } from 'pg';
import { Loop, unreferencedClock } from '../../../common/async/index.js';
import { isolatedClientClass } from '../../../common/postgres/index.js';
import { clientConfigOf } from '../connection-pool.js';
import type { PostgresOptions } from '../postgres.options.js';

/** While notifications arrive, the poll only covers a connection that has died silently. */
const POLL_WHILE_LISTENING_MS = 1_000;
const RECONNECT_MS = 1_000;

/** Tells when another node may have appended: by LISTEN, and by polling where that does not work. */
export class AppendWatch {
  private readonly polls: Loop;
  private readonly connects = new Loop(() => this.connect(), {
    clock: unreferencedClock,
    onFailure: () => RECONNECT_MS,
  });
  private client: Client | undefined;
  private isListening = false;
  /** A pooler hands the listening session to other clients. */
  private isPooled = false;
  private announced = 0;

  /** @param check brings the node up to date, and does not reject */
  constructor(
    private readonly options: PostgresOptions,
    private readonly knownEnd: () => number,
    check: () => Promise<void>,
  ) {
    let pollAtMs = 0;
    this.polls = new Loop(
      async () => {
        const intervalMs = this.isListening ? POLL_WHILE_LISTENING_MS : options.pollIntervalMs;
        const { announced } = this;
        this.announced = 0;
        if (announced > knownEnd() || performance.now() >= pollAtMs) {
          pollAtMs = performance.now() + intervalMs;
          await check();
        }
        return Math.max(1, pollAtMs - performance.now());
      },
      { clock: unreferencedClock },
    );
    this.polls.start();
    this.connects.start();
  }

  async stop(): Promise<void> {
    const stopped = Promise.all([this.polls.stop(), this.connects.stop()]);
    this.drop(this.client);
    await stopped;
  }

  private announce(end: number): void {
    this.announced = Math.max(this.announced, end);
    if (end > this.knownEnd()) this.polls.wake();
  }

  private async connect(): Promise<number> {
    if (this.isPooled) return 2 ** 30;
    const client = (this.client ??= this.newClient());
    const timer = setTimeout(() => this.drop(client), this.options.timeoutMs).unref();
    try {
      if (!this.isListening) await client.connect();
      // The query also finds a dead connection, and a schema that was created again.
      const { rows } = await client.query<{ pid: string; channel: string }>(
        "SELECT pg_backend_pid()::text AS pid, 'mmmq_queues_' || $1::regclass::oid AS channel",
        [`"${this.options.schema}".queue_turn`],
      );
      this.isPooled = rows[0]?.pid !== String((client as Client & { processID: number }).processID);
      if (this.isPooled) this.drop(client);
      else await client.query(`LISTEN ${rows[0]?.channel}`);
      if (!this.isListening) this.announce(Infinity);
      this.isListening = this.client === client;
      return 10 * RECONNECT_MS;
    } catch (error) {
      this.drop(client);
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  private newClient(): Client {
    const client = new (isolatedClientClass())(clientConfigOf(this.options));
    client.on('notification', ({ payload }) => this.announce(Number(payload) || 0));
    client.on('error', () => this.drop(client));
    return client;
  }

  private drop(client: Client | undefined): void {
    client?.connection.stream.destroy();
    if (client !== this.client) return;
    if (this.isListening) this.connects.wake();
    this.client = undefined;
    this.isListening = false;
  }
}
