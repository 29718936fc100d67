import type { ClientBase, Connection, QueryConfig, QueryResult } from 'pg';
import { loadPg } from './pg.loader.js';

/** The methods through which a `pg` client drives a query. */
interface DriverQuery {
  submit(connection: Connection): void;
  handleDataRow(message: unknown): void;
  handleCommandComplete(message: unknown, connection: Connection): void;
}
type Callback = (error: Error | null, result: QueryResult) => void;
type DriverQueryClass = new (config: QueryConfig & { queryMode: 'extended' }, callback: Callback) => DriverQuery;

export type PipelinedQuery = (client: ClientBase, query: QueryConfig) => Promise<QueryResult>;

/**
 * Sends the prelude and a statement in one round trip, with a single Sync message. The server runs them as one
 * transaction, so a pooler keeps them on one connection. The results of the prelude are dropped.
 */
export function pipelinedAfter(prelude: readonly string[]): PipelinedQuery {
  class QueryWithPrelude extends (loadPg().Query as unknown as DriverQueryClass) {
    private pending = prelude.length;

    override submit(connection: Connection): void {
      connection.stream.cork();
      try {
        for (const text of prelude) {
          connection.parse({ name: '', text, types: [] }, true);
          connection.bind({}, true);
          connection.execute({}, true);
        }
        return super.submit(connection);
      } finally {
        connection.stream.uncork();
      }
    }

    override handleDataRow(message: unknown): void {
      if (this.pending === 0) super.handleDataRow(message);
    }

    override handleCommandComplete(message: unknown, connection: Connection): void {
      if (this.pending === 0) super.handleCommandComplete(message, connection);
      else this.pending -= 1;
    }
  }
  return (client, query) =>
    new Promise((resolve, reject) => {
      const done: Callback = (error, result) => (error ? reject(error) : resolve(result));
      client.query(new QueryWithPrelude({ ...query, queryMode: 'extended' }, done));
    });
}
