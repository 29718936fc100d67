import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { FileError, type FileSystem } from '../../common/file-system/index.js';

/**
 * The folder of a data directory in which job queues keep an index that they can rebuild from their log. Startup,
 * `verify` and `backup` skip it, like every name with a leading dot.
 */
export const JOBS_INDEX_DIRECTORY = '.mmmq.jobs';

/**
 * Durably removes the index. The caller holds the data directory's lock.
 * @returns whether there was one
 */
export async function removeJobsIndex(fileSystem: FileSystem, rootDir: string): Promise<boolean> {
  if (!(await fileSystem.list(rootDir)).some(({ name }) => name === JOBS_INDEX_DIRECTORY)) return false;
  const path = join(rootDir, JOBS_INDEX_DIRECTORY);
  // Like SQLite, which writes these files, this bypasses the port.
  await rm(path, { recursive: true, force: true }).catch((error: unknown) => {
    throw FileError.from('remove', path, error);
  });
  await fileSystem.syncDirectory(rootDir);
  return true;
}
