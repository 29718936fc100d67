import { BROKER_SCHEMA, type QueueLogger } from '../../core/index.js';
import { QueueStore } from '../store/index.js';
import type { PostgresLocation } from './location.js';

/** The engine's pool reserves two of them for its watchers. The others connect on demand. */
const MAX_CONNECTIONS = 5;
const DEFAULT_TIMEOUT_MS = 5_000;
const DEFAULT_POLL_INTERVAL_MS = 50;

export function postgresKeyOf({ postgres: { url, schema = BROKER_SCHEMA } }: PostgresLocation): string {
  return `postgres:${schema}:${url}`;
}

/** Loads the engine's code and the driver, and creates the schema if it is missing. */
export async function openPostgresQueues({ postgres }: PostgresLocation, logger: QueueLogger): Promise<QueueStore> {
  const { PostgresQueueLog } = await import('../../engines/postgres/queues/index.js');
  const { url, password, schema = BROKER_SCHEMA } = postgres;
  const { timeoutMs = DEFAULT_TIMEOUT_MS, pollIntervalMs = DEFAULT_POLL_INTERVAL_MS } = postgres;
  const options = { url, password, schema, timeoutMs, pollIntervalMs, maxConnections: MAX_CONNECTIONS, leaseMs: 0 };
  return QueueStore.open(await PostgresQueueLog.open(options, { ...logger, log: () => undefined }), { logger });
}
