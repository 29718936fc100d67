import { randomBytes } from 'node:crypto';
import type { Client } from 'pg';
import { reachesOwnBackend } from '../../common/postgres/index.js';
import type { Statement, WireStatement } from './statement.js';

/** Bounds the server's memory for each connection. Further statements are parsed in each call. */
export const MAX_PREPARED = 128;
/** Only statements that run once, such as migrations, are longer. */
export const MAX_PREPARED_LENGTH = 4096;

const sessions = new WeakMap<Client, DirectSession>();

/**
 * What the server keeps for a connection that no pooler shares: prepared statements and settings. They are recorded
 * when they are sent, so after a failure the connection must be closed or its session replaced.
 */
export class DirectSession {
  /** If a proxy moves the connection to another session, no statement there has one of these names. */
  private readonly prefix = `mmmq_${randomBytes(6).toString('hex')}_`;
  private readonly names = new Map<string, string>();
  /** Pools of different schemas can share a connection. */
  private settings: string | undefined;

  /**
   * Starts a session if the new connection is direct. A pooler in session mode gets none, although it would pass a
   * trial: a reload can change its mode while the connection is open.
   */
  static async startIfDirect(client: Client): Promise<void> {
    const { rowCount } = await client.query(`SELECT WHERE ${reachesOwnBackend(client)}`);
    if (rowCount === 1) DirectSession.start(client);
  }

  static start(client: Client): void {
    sessions.set(client, new DirectSession());
  }

  static of(client: Client): DirectSession | undefined {
    return sessions.get(client);
  }

  static end(client: Client): void {
    sessions.delete(client);
  }

  /** The caller must send the result. */
  toWire({ text, values, settings }: Statement): WireStatement {
    if (settings !== undefined && settings.session !== this.settings) {
      this.settings = settings.session;
      return { text: `${text}, ${settings.session}`, values };
    }
    const known = this.names.get(text);
    if (known !== undefined) return { text, values, name: known, isPrepared: true };
    if (this.names.size >= MAX_PREPARED || text.length > MAX_PREPARED_LENGTH) return { text, values };
    const name = this.prefix + this.names.size;
    this.names.set(text, name);
    return { text, values, name };
  }
}
