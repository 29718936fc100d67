import { join } from 'node:path';
import { type DirectoryEntry, FileError, type FileSystem } from '../../../common/file-system/index.js';
import { ErrorCode, MmmqError, shellWord } from '../../../core/index.js';
import { CHECKPOINTS_DIRECTORY } from '../checkpoint/index.js';

/** Written by `mmmq migrate` once the copy is verified. It names the target. */
export const MOVED_FILE_NAME = '.mmmq.moved';

/**
 * A broker on a moved directory would deliver its messages a second time, and reuse the offsets of the new engine.
 * @param entries the listing of `rootDir`
 * @throws {MmmqError} INVALID_VALUE
 */
export function assertNotMoved(rootDir: string, entries: readonly DirectoryEntry[]): void {
  if (!isMoved(entries)) return;
  throw new MmmqError(
    ErrorCode.INVALID_VALUE,
    `the data directory ${rootDir} was moved to the engine that its file ${MOVED_FILE_NAME} names. Set ` +
      'mmmq.broker.engine (embedded: engine) to that engine. To go back to this directory, without what the ' +
      `engine has stored since, stop all nodes and run "npx mmmq migrate ${shellWord(rootDir)} --undo"`,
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
  for (const { name, kind } of entries) {
    const inside = kind === 'directory' ? await list(join(rootDir, name)) : [];
    if (!inside.some((entry) => entry.name === CHECKPOINTS_DIRECTORY)) continue;
    throw new MmmqError(
      ErrorCode.INVALID_SETTINGS,
      `mmmq.broker.engine is "${engine}", but mmmq.broker.storage.root-dir (embedded: engine and storage.rootDir) ` +
        `is ${rootDir}, which has topics such as ${name}. Copy them with "npx mmmq migrate ${shellWord(rootDir)}", ` +
        'or move the directory away to start without them',
    );
  }
}

function isMoved(entries: readonly DirectoryEntry[]): boolean {
  return entries.some(({ name }) => name === MOVED_FILE_NAME);
}
