import { randomUUID } from 'node:crypto';
import { Client } from 'pg';
import { PostgresEngine, type PostgresOptions } from '../../src/engines/postgres/index.js';

export { untilTrue } from './until.js';

export function newSchemaName(): string {
  return `mmmq_${randomUUID().replaceAll('-', '')}`;
}

/** The defaults, with timeouts that a busy machine does not reach. No wait of a test outlasts the lease. */
export function postgresOptions(url: string, schema: string, given: Partial<PostgresOptions> = {}): PostgresOptions {
  return { url, schema, maxConnections: 5, timeoutMs: 30_000, leaseMs: 300_000, pollIntervalMs: 10, ...given };
}

/** @param logged receives the engine's log lines */
export function postgresEngine(options: PostgresOptions, logged: string[] = []): PostgresEngine {
  const write = (line: string): void => void logged.push(line);
  return new PostgresEngine(options, { log: write, warn: write, error: write });
}

/** Runs SQL on a connection of its own, and returns the rows as arrays. */
export async function sql(url: string, text: string, values: unknown[] = []): Promise<unknown[][]> {
  const client = new Client({ connectionString: url });
  await client.connect();
  try {
    return (await client.query<unknown[]>({ text, values, rowMode: 'array' })).rows;
  } finally {
    await client.end();
  }
}
