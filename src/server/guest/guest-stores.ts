import type { GivenQueues } from '../../broker/job-queues/index.js';
import { brokerSettings } from '../../broker/settings/index.js';
import {
  DEFAULT_STORAGE,
  type DirectoryEngine,
  directoryGuest,
  isReserveUsed,
  jobFileBytes,
} from '../../broker/storage/index.js';
import { NodeFileSystem } from '../../foundation/common/file-system/index.js';
import {
  isInternalLog,
  postgresAddress,
  type QueueLogger,
  QUEUES_LOG,
  topicProblem,
} from '../../foundation/core/index.js';
import { BUSY_OWNER_MS } from '../../engines/ownership/index.js';
import { type Guest, type GuestLocation, openAsGuest } from '../../jobs/queues/connection/guest/index.js';
import { HIGHEST_LIMITS } from '../../jobs/queues/model/index.js';
import type { TopicStore } from './late-engine.js';
import { releaseBeforeSuspension } from './suspension.js';

/** Each request refreshes the engine, so the poll serves only the actions that wait for a node. */
const POLL_INTERVAL_MS = 250;
const MAX_CONNECTIONS = 4;

/** An application's topics and job queues, as a tool reaches them. It creates neither. */
export interface GuestStores extends TopicStore, GivenQueues {
  /** Set if nothing can be written. */
  readonly readOnlyReason?: string | undefined;
  /** Only a directory has a reserve. */
  isReserveUsed?(): Promise<boolean>;
  /** Closes all but the engine. Call it after that has closed. */
  close(): Promise<void>;
}

/** The application's limits are unknown, and no route adds a job. */
const limits: GivenQueues['limits'] = async () => HIGHEST_LIMITS;

/**
 * @param isCommand a command waits longer for a busy application, because the console asks again anyway
 * @throws {MmmqError} with the remedy, if this process can use nothing there
 */
export function openStores(location: GuestLocation, logger: QueueLogger, isCommand: boolean): Promise<GuestStores> {
  return 'dir' in location ? openDirectory(location.dir, logger, isCommand) : openSchema(location, logger);
}

async function openDirectory(dir: string, logger: QueueLogger, isCommand: boolean): Promise<GuestStores> {
  const busyWaitMs = isCommand ? BUSY_OWNER_MS : undefined;
  const jobs = await openAsGuest({ dir }, logger, { busyWaitMs });
  const fileSystem = new NodeFileSystem();
  const has = async (isWanted: (name: string) => boolean): Promise<boolean> =>
    (await fileSystem.list(dir)).some(({ name, kind }) => kind === 'directory' && isWanted(name));
  let hasQueues = await has((name) => name === QUEUES_LOG);
  let topics: DirectoryEngine | undefined;
  const stopWatching = releaseBeforeSuspension(dir, () => Promise.all([jobs.release(), topics?.release()]));
  return {
    description: dir,
    hasTopics: () => has(isOfTopics),
    newEngine: () => (topics = directoryGuest(dir, { ...logger, log: () => undefined }, busyWaitMs)),
    space: {
      freeBytes: async () => (await fileSystem.room(dir).catch(() => undefined))?.bytes,
      jobBytes: () => jobFileBytes(dir),
    },
    isReserveUsed: () => isReserveUsed(fileSystem, dir, DEFAULT_STORAGE.reserveBytes),
    // Queues that were removed are a problem to report.
    hasQueues: async () => (hasQueues ||= await has((name) => name === QUEUES_LOG)),
    queues: async () => jobs.queues,
    limits,
    close: () => jobs.queues.close().finally(stopWatching),
  };
}

async function openSchema(
  location: Exclude<GuestLocation, { dir: string }>,
  logger: QueueLogger,
): Promise<GuestStores> {
  const { Database, inspectSchema, PostgresEngine } = await import('../../engines/postgres/index.js');
  const { url, schema } = location.postgres;
  const postgres = { url, schema, pollIntervalMs: POLL_INTERVAL_MS, maxConnections: MAX_CONNECTIONS };
  const settings = brokerSettings({ engine: 'postgres', postgres }, 'the command line');
  const options = { ...(settings.postgres as NonNullable<typeof settings.postgres>), isGuest: true };
  const quiet = { ...logger, log: () => undefined };
  const database = new Database({ ...options, maxConnections: 1 }, quiet);
  const found = await inspectSchema(database).catch(async (error: unknown) => {
    await database.close();
    throw error;
  });
  const isReadOnly = found.readOnlyReason !== undefined;
  let { hasQueues } = found;
  let jobs: Promise<Guest> | undefined;
  return {
    description: `schema ${options.schema} of PostgreSQL at ${postgresAddress(url)}`,
    readOnlyReason: found.readOnlyReason,
    hasTopics: async () => true,
    newEngine: () => new PostgresEngine({ ...options, isReadOnly }, quiet),
    hasQueues: async () => (hasQueues ||= (await inspectSchema(database)).hasQueues),
    queues: async () => {
      jobs ??= openAsGuest(location, logger, { isReadOnly }).catch((error: unknown) => {
        jobs = undefined;
        throw error;
      });
      return (await jobs).queues;
    },
    limits,
    close: async () => {
      await (await jobs?.catch(() => undefined))?.queues.close();
      await database.close();
    },
  };
}

function isOfTopics(name: string): boolean {
  return name !== QUEUES_LOG && (isInternalLog(name) || topicProblem(name) === undefined);
}
