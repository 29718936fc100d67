import { rm } from 'node:fs/promises';
import { FileError } from './file.error.js';

/** Removes a folder whose files were not written through the port, such as SQLite's. Symlinks are not followed. */
export async function removeTree(path: string): Promise<void> {
  await rm(path, { recursive: true, force: true, maxRetries: process.platform === 'win32' ? 5 : 0 }).catch(
    (error: unknown) => {
      throw FileError.from('remove', path, error);
    },
  );
}
