import type { QueueLogger } from '../../../core/index.js';
import type { QueueAccess } from '../../model/index.js';
import { RemoteQueues } from '../../protocol/index.js';
import { openPostgresQueues, type PostgresLocation } from '../index.js';
import { GuestTransport } from './guest.transport.js';

/** Shorter than the console's timeout for a read, so that it can show the reason. */
const RETRY_FOR_MS = 5_000;

/** `dir` is the real path of a directory that has job queues. */
export type GuestLocation = { readonly dir: string } | PostgresLocation;

/** A tool's access to an application's job queues. */
export interface Guest {
  readonly queues: QueueAccess;
  /** Resolves once this process does not hold the directory. The next call may take it again. */
  release(): Promise<void>;
}

/**
 * Opens an application's job queues, whether it runs or not. A guest creates and migrates nothing, and no other process
 * ever depends on it.
 * @param isReadOnly for a PostgreSQL role that may not write
 * @throws {MmmqError} with the remedy
 */
export async function openAsGuest(
  location: GuestLocation,
  logger: QueueLogger,
  isReadOnly: boolean = false,
): Promise<Guest> {
  if ('postgres' in location)
    return { queues: await openPostgresQueues(location, logger, { isReadOnly }), release: async () => undefined };
  const transport = await GuestTransport.open(location.dir, logger);
  return { queues: new RemoteQueues(transport, { retryForMs: RETRY_FOR_MS }), release: () => transport.release() };
}
