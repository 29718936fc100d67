import { execFileSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PACKAGE_DIST } from './package-dist.js';

/** What every process of a run gets alike: mmmq, the baselines and the peers. */
export interface Conditions {
  /** The size of Node's thread pool. */
  readonly threads: number;
  /** The delay that is added to each sync. */
  readonly syncMs: number | undefined;
}

export const RECOMMENDED_THREADS = 16;
const SLOW_DISK_SOURCE = join(PACKAGE_DIST, '../bench/harness/slow-disk.c');

export let conditions: Conditions = { threads: RECOMMENDED_THREADS, syncMs: undefined };
let slowDisk: string | undefined;

/** Applies to the processes that start afterwards. */
export function setConditions(given: Conditions): void {
  if (given.syncMs !== undefined) slowDisk ??= buildSlowDisk();
  conditions = given;
}

/** The environment variables that put a process under the conditions. */
export function conditionsEnv(): NodeJS.ProcessEnv {
  const { threads, syncMs } = conditions;
  const pool = { UV_THREADPOOL_SIZE: String(threads) };
  // A sync through io_uring would not pass the library.
  return syncMs === undefined ? pool : { ...pool, LD_PRELOAD: slowDisk, SYNC_MS: String(syncMs), UV_USE_IO_URING: '0' };
}

/** @returns the path of the library, which exists until this process ends */
function buildSlowDisk(): string {
  if (process.platform !== 'linux') throw new Error('--sync-ms needs Linux');
  const directory = mkdtempSync(join(tmpdir(), 'mmmq-slow-disk-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  const library = join(directory, 'slow-disk.so');
  try {
    execFileSync('cc', ['-O2', '-shared', '-fPIC', '-o', library, SLOW_DISK_SOURCE, '-ldl']);
  } catch (error) {
    throw new Error(`--sync-ms needs a C compiler named cc (Debian: gcc): ${String(error)}`, { cause: error });
  }
  // PostgreSQL may run as another user.
  for (const path of [directory, library]) chmodSync(path, 0o755);
  return library;
}
