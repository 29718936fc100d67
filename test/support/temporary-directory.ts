import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll } from '@jest/globals';
import { SYNCED_FILE_NAME } from '../../src/engines/file/recovery/index.js';
import { IS_POSIX, slashed } from './posix.js';

/**
 * Creates temporary directories. Call at the top of a spec. They are removed after its last test, because an
 * `afterEach` could come before the one that stops a broker which still writes there.
 */
export function temporaryDirectories(): () => Promise<string> {
  const created: string[] = [];
  afterAll(async () => {
    for (const dir of created.splice(0))
      await rm(dir, { recursive: true, force: true }).catch((error: unknown) => {
        // A test may leave a file open to simulate a crash, and Windows then keeps its directory.
        if (IS_POSIX) throw error;
      });
  });
  return async () => {
    const dir = await mkdtemp(join(tmpdir(), 'mmmq-test-'));
    created.push(dir);
    return dir;
  };
}

/** Removes a directory whose owner is running, and so may create a file there during the removal. */
export function removeInUse(dir: string): Promise<void> {
  return rm(dir, { recursive: true, maxRetries: 10 });
}

/**
 * Snapshots a directory tree for comparison: files as hex, directories with a trailing slash. Omits the synced-topics
 * file, whose content differs for every directory.
 */
export async function snapshot(dir: string): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for (const entry of await readdir(dir, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    const name = slashed(path.slice(dir.length + 1));
    if (entry.name === SYNCED_FILE_NAME) continue;
    if (entry.isDirectory()) found[`${name}/`] = '';
    else if (entry.isFile()) found[name] = (await readFile(path)).toString('hex');
    else found[name] = 'other';
  }
  return found;
}
