import { join } from 'node:path';
import { type DirectoryEntry, FileError, type FileSystem } from '../../../common/file-system/index.js';
import { ErrorCode, isInternalLog, MmmqError, QUEUES_LOG, settingsError, shellWord } from '../../../core/index.js';
import { CHECKPOINTS_DIRECTORY } from '../checkpoint/index.js';
import { DirectoryNotes } from './directory-notes.js';

/** Written by `mmmq migrate` once the copy is verified. It names the target. */
export const MOVED_FILE_NAME = '.mmmq.moved';

/** How a target's description begins. */
const ENGINES = [
  { prefix: 'PostgreSQL ', engine: 'postgres' },
  { prefix: 'Kafka ', engine: 'kafka' },
];
/** The servers in `PostgreSQL at db:5432/shop, schema s` or in `Kafka at a:9092,b:9092, namespace n`. */
const SERVERS = / at .*(?=\/[^/]*, schema |, namespace )/;

/**
 * A broker on a moved directory would deliver its messages a second time, and reuse the offsets of the new engine.
 * @param entries the listing of `rootDir`
 * @throws {MmmqError} INVALID_VALUE
 */
export async function assertNotMoved(
  fileSystem: FileSystem,
  rootDir: string,
  entries: readonly DirectoryEntry[],
): Promise<void> {
  if (!isMoved(entries)) return;
  const target = await movedTo(fileSystem, rootDir);
  const engine = engineOf(target) ?? 'that engine';
  throw new MmmqError(
    ErrorCode.INVALID_VALUE,
    `the data directory ${rootDir} was moved to ${target ?? 'another engine'}. Set ` +
      `mmmq.broker.engine (embedded: engine) to ${engine}. To go back to this directory, without what the ` +
      `engine has stored since, stop all nodes and run "npx mmmq migrate ${shellWord(rootDir)} --undo"`,
  );
}

/**
 * Queues on a directory that was moved to PostgreSQL would run its jobs a second time. Kafka cannot hold them, so they
 * go on using a directory that was moved there.
 * @throws {MmmqError} INVALID_VALUE
 */
export async function assertQueuesNotMoved(
  fileSystem: FileSystem,
  rootDir: string,
  entries: readonly DirectoryEntry[],
): Promise<void> {
  if (!isMoved(entries)) return;
  const target = await movedTo(fileSystem, rootDir);
  if (engineOf(target) === 'kafka') return;
  throw new MmmqError(
    ErrorCode.INVALID_VALUE,
    `the job queues in ${rootDir} were moved to ${target ?? 'another engine'}. Replace { dir } in the connection ` +
      'with { postgres: { url, schema } }. To go back to this directory, without what PostgreSQL has stored since, ' +
      `stop all processes and run "npx mmmq migrate ${shellWord(rootDir)} --undo"`,
  );
}

/**
 * A broker that changes its engine without a migration would silently leave undelivered messages behind.
 * @throws {MmmqError} INVALID_SETTINGS if the directory has topics and was not moved
 */
export async function assertNothingLeftBehind(fileSystem: FileSystem, rootDir: string, engine: string): Promise<void> {
  const list = (path: string): Promise<readonly DirectoryEntry[]> =>
    fileSystem.list(path).catch((error: unknown) => {
      if (error instanceof FileError) return [];
      throw error;
    });
  const entries = await list(rootDir);
  if (isMoved(entries)) return;
  // Users know their topics, but not the internal logs.
  const topicsFirst = entries.toSorted((a, b) => Number(isInternalLog(a.name)) - Number(isInternalLog(b.name)));
  for (const { name, kind } of topicsFirst) {
    // A `{ dir }` connection may use the directory whatever the broker's engine is.
    const inside = kind === 'directory' && name !== QUEUES_LOG ? await list(join(rootDir, name)) : [];
    if (!inside.some((entry) => entry.name === CHECKPOINTS_DIRECTORY)) continue;
    const found = isInternalLog(name) ? `delayed messages or other records in ${name}` : `topics such as ${name}`;
    throw settingsError(
      `mmmq.broker.engine is "${engine}", but mmmq.broker.storage.root-dir (embedded: engine and storage.rootDir) ` +
        `is ${rootDir}, which has ${found}. Copy them with "npx mmmq migrate ${shellWord(rootDir)}", ` +
        'or move the directory away to start without them',
    );
  }
}

/**
 * A node on another store than the one that its directory was moved to would start without the moved messages. Other
 * servers are only worth a warning: a pooler, a failover or a container changes the address of the same store.
 * @param describeStore returns the `MigrationTarget.description` of the configured store
 * @throws {MmmqError} INVALID_SETTINGS if the engine, the database, the schema or the namespace differs
 */
export async function checkMovedTo(
  fileSystem: FileSystem,
  rootDir: string,
  describeStore: () => Promise<string>,
  logger: { warn(message: string): void },
): Promise<void> {
  const target = await movedTo(fileSystem, rootDir);
  if (target === undefined) return;
  const store = await describeStore();
  if (store === target) return;
  const message =
    `the data directory ${rootDir} was moved to ${target}, but this node is set to use ${store}. Correct the ` +
    "engine's settings. If they are right, move the directory away or change mmmq.broker.storage.root-dir " +
    '(embedded: storage.rootDir)';
  if (store.replace(SERVERS, '') === target.replace(SERVERS, '')) logger.warn(message);
  else throw settingsError(message);
}

/** Undefined if the mark is missing, unreadable or empty. */
async function movedTo(fileSystem: FileSystem, rootDir: string): Promise<string | undefined> {
  try {
    return (await new DirectoryNotes(fileSystem, rootDir).read(MOVED_FILE_NAME)) || undefined;
  } catch (error) {
    if (error instanceof FileError) return undefined;
    throw error;
  }
}

function engineOf(target: string | undefined): string | undefined {
  return ENGINES.find(({ prefix }) => target?.startsWith(prefix))?.engine;
}

function isMoved(entries: readonly DirectoryEntry[]): boolean {
  return entries.some(({ name }) => name === MOVED_FILE_NAME);
}
