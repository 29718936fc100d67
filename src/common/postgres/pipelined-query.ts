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

/** Runs one unnamed statement. */
export type PipelinedQuery = (client: ClientBase, text: string, values: unknown[]) => Promise<QueryResult>;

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
  return (client, text, values) =>
    new Promise((resolve, reject) => {
      const done: Callback = (error, result) => (error ? reject(error) : resolve(result));
      // OpenTelemetry replaces a query without a name by a plain copy, if it adds comments to the SQL.
      client.query(new QueryWithPrelude({ name: '', text, values, queryMode: 'extended' }, done));
    });
}
