import type { ClientBase, QueryResult } from 'pg';
import { pipelinedAfter } from './pipelined-query.js';
import { applyText, BEGIN, type SessionSettings } from './session-settings.js';

/** The name must be unique. On a direct connection, the server prepares the statement once under that name. */
export interface Statement {
  readonly name: string;
  readonly text: string;
}

/** How to run statements with our settings on one kind of connection. Each step is one round trip. */
export interface Session {
  readonly beginText: string;
  inTransaction(client: ClientBase, statement: Statement, values: unknown[]): Promise<QueryResult>;
  alone(client: ClientBase, statement: Statement, values: unknown[]): Promise<QueryResult>;
}

const prepared: Session['alone'] = (client, { name, text }, values) => client.query({ name, text, values });

/** The server session belongs to the connection, so it keeps settings and prepared statements. */
const DIRECT: Session = { beginText: BEGIN, inTransaction: prepared, alone: prepared };

/** Each transaction may get another server session, which other clients use too. Nothing outlives the transaction. */
function pooled(settings: SessionSettings): Session {
  const apply = applyText(settings, 'transaction');
  // Unlike SET TRANSACTION, this form logs no warning outside a transaction block. It also ends with the transaction.
  const pipelined = pipelinedAfter([`SET transaction_isolation = 'read committed'`, apply]);
  return {
    beginText: `${BEGIN}; ${apply}`,
    inTransaction: (client, { text }, values) => client.query({ text, values }),
    alone: (client, { text }, values) => pipelined(client, text, values),
  };
}

/**
 * An SQL condition that holds only on a direct connection. A pooler announces a process id of its own making, because
 * it has to route cancel requests.
 */
export function reachesOwnBackend(client: ClientBase): string {
  const { processID } = client as unknown as { readonly processID: number | null };
  return `pg_catalog.pg_backend_pid() = ${processID}`;
}

/** Finds out, once per connection, whether it leads to the server or to a pooler. */
export class Sessions {
  private readonly known = new WeakMap<ClientBase, Session>();
  private readonly pooled: Session;
  private readonly applyToSession: string;

  constructor(settings: SessionSettings) {
    this.pooled = pooled(settings);
    this.applyToSession = applyText({ ...settings, default_transaction_isolation: 'read committed' }, 'session');
  }

  of(client: ClientBase): Session | undefined {
    return this.known.get(client);
  }

  async setUp(client: ClientBase): Promise<Session> {
    const { rowCount } = await client.query(`${this.applyToSession} WHERE ${reachesOwnBackend(client)}`);
    const session = rowCount === 1 ? DIRECT : this.pooled;
    this.known.set(client, session);
    return session;
  }
}
