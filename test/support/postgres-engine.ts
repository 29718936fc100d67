import { randomUUID } from 'node:crypto';
import { Client } from 'pg';
import { PostgresEngine, type PostgresOptions } from '../../src/engines/postgres/index.js';
import { untilTrue as untilWithin } from './until.js';

/** A node notices a dead one when it renews, so a longer lease would delay takeovers past `timeoutMs`. */
const LEASE_MS = 60_000;
const BEFORE_LEASE_MS = 45_000;

/** Fails if the condition needs a lease to expire. */
export function untilTrue(condition: () => boolean | Promise<boolean>, limitMs = BEFORE_LEASE_MS): Promise<void> {
  return untilWithin(condition, limitMs);
}

export function newSchemaName(): string {
  return `mmmq_${randomUUID().replaceAll('-', '')}`;
}

/** The defaults, with timeouts that a busy machine does not reach. */
export function postgresOptions(url: string, schema: string, given: Partial<PostgresOptions> = {}): PostgresOptions {
  return { url, schema, maxConnections: 5, timeoutMs: 30_000, leaseMs: LEASE_MS, pollIntervalMs: 10, ...given };
}

/** @param logged receives the engine's log lines */
export function postgresEngine(options: PostgresOptions, logged: string[] = []): PostgresEngine {
  const write = (line: string): void => void logged.push(line);
  return new PostgresEngine(options, { log: write, warn: write, error: write });
}

/** Runs SQL on a connection of its own, and returns the rows as arrays. */
export async function sql(url: string, text: string, values: unknown[] = []): Promise<unknown[][]> {
  const client = new Client({ connectionString: url });
  // A lost connection rejects the query. It also emits `error`, which would fail a test that expects the rejection.
  client.on('error', () => undefined);
  await client.connect();
  try {
    return (await client.query<unknown[]>({ text, values, rowMode: 'array' })).rows;
  } finally {
    await client.end();
  }
}
