import { closeSync, existsSync, mkdirSync, mkdtempSync, openSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { keepDirectoryOwner } from '../../../../foundation/common/file-system/index.js';
import { MEMORY_BUDGETS } from '../../../../foundation/common/options/index.js';
import { PAGE_BYTES } from './page-gaps.js';

const FILE_NAME = 'index.db';
const CACHE_KIB = Math.floor(MEMORY_BUDGETS.indexCache / 1024);
const WAL_KEPT_BYTES = 16 * 1024 * 1024;

type Value = string | number | null;

/** The part of `node:sqlite` that the index uses. */
export interface Statement {
  get(...values: Value[]): unknown;
  all(...values: Value[]): unknown[];
  iterate(...values: Value[]): Iterable<unknown>;
  run(...values: Value[]): unknown;
}

export interface Database {
  exec(sql: string): void;
  prepare(sql: string): Statement;
  close(): void;
}

type Sqlite = { readonly DatabaseSync: new (path: string) => Database };

/** Some versions of Node warn that the module is experimental. An application could do nothing about that. */
function loadSqlite(): Sqlite | undefined {
  const { emitWarning } = process;
  process.emitWarning = (): void => undefined;
  try {
    return (process.getBuiltinModule as ((id: string) => unknown) | undefined)?.('node:sqlite') as Sqlite | undefined;
  } finally {
    process.emitWarning = emitWarning;
  }
}

export function hasSqlite(): boolean {
  return loadSqlite() !== undefined;
}

export function indexFileExists(directory: string): boolean {
  return existsSync(join(directory, FILE_NAME));
}

/** With its WAL and its spare file. */
export function indexFileBytes(directory: string): number {
  try {
    return readdirSync(directory).reduce((sum, name) => sum + statSync(join(directory, name)).size, 0);
  } catch {
    return 0;
  }
}

export function openIndexPages(directory: string): number {
  return openSync(join(directory, FILE_NAME), 'r+');
}

export function removeIndexFile(directory: string): void {
  rmSync(directory, { recursive: true, force: true });
}

/** @returns a place for an index that only this user can read, or undefined if the system has none */
export function temporaryIndex(): { readonly directory: string; remove(): void } | undefined {
  try {
    const parent = mkdtempSync(join(tmpdir(), 'mmmq-jobs-'));
    return { directory: join(parent, 'index'), remove: () => removeIndexFile(parent) };
  } catch {
    return undefined;
  }
}

/** Creates the directory and the file if needed, but not the data directory: that may have been removed. */
export function openIndexFile(directory: string): Database {
  const path = join(directory, FILE_NAME);
  const isNew = !existsSync(path);
  if (isNew) {
    // The index gets the permissions of the data directory, except those of other users. SQLite gives its WAL the
    // file's mode and owner.
    const mode = statSync(dirname(directory)).mode & 0o770;
    removeIndexFile(directory);
    mkdirSync(directory, { mode });
    keepDirectoryOwner(directory);
    closeSync(openSync(path, 'wx', mode & 0o660));
    keepDirectoryOwner(path);
  }
  const database = new (loadSqlite() as Sqlite).DatabaseSync(path);
  try {
    // The exclusive mode comes first, so that the WAL needs no shared memory.
    database.exec('PRAGMA locking_mode = EXCLUSIVE');
    if (isNew)
      database.exec(`PRAGMA page_size = ${PAGE_BYTES}; PRAGMA auto_vacuum = INCREMENTAL; PRAGMA journal_mode = WAL`);
    // With NORMAL, a power failure may lose the last transactions. That is safe, because the log has them too.
    database.exec(`PRAGMA synchronous = NORMAL; PRAGMA secure_delete = ON; PRAGMA cache_size = -${CACHE_KIB};
      PRAGMA temp_store = MEMORY; PRAGMA cell_size_check = ON; PRAGMA journal_size_limit = ${WAL_KEPT_BYTES}`);
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}
