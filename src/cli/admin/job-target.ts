import { type FileSystem, realPathOf } from '../../common/file-system/index.js';
import {
  BROKER_SCHEMA,
  brokerSchemaProblem,
  postgresAddress,
  postgresUrlProblem,
  QUEUES_LOG,
} from '../../core/index.js';
import type { GuestLocation } from '../../queues/connection/guest/index.js';
import type { JobsConsole } from '../../server/jobs-console/index.js';
import { escapeControls } from '../format-lines.js';
import type { Terminal } from '../terminal.js';
import { CommandError } from './command.error.js';
import type { Shell } from './shell.js';

const IS_URL = /^[a-z][a-z+]+:\/\//i;

/** Where an application keeps its jobs. Exactly one of `dir` and `database` is set. */
export interface JobTarget {
  readonly dir?: string | undefined;
  /** With true, `DATABASE_URL` has the URL. */
  readonly database?: string | true | undefined;
  readonly schema?: string | undefined;
}

/** The admin API's routes for an application's jobs, served by this process. */
export interface ServedJobs extends JobsConsole {
  /** Names the target without its password. */
  readonly description: string;
  /** See `Guest.release`. */
  release(): Promise<void>;
}

export interface Surroundings {
  readonly fileSystem: FileSystem;
  readonly terminal: Terminal;
  readonly shell: Shell;
}

export const SCHEMA_OPTION = ['--schema <name>', `the schema in PostgreSQL (default: ${BROKER_SCHEMA})`] as const;

/** Reads an argument that is a path or a URL. */
export function targetOf(text: string): JobTarget {
  return IS_URL.test(text) ? { database: text } : { dir: text };
}

/** @throws {CommandError} or `MmmqError` if the target has no job queues. Nothing is created. */
export async function serveJobs(
  target: JobTarget,
  surroundings: Surroundings,
  { port = 0, onAction = () => undefined }: { port?: number; onAction?: (act: string, queue: string) => void } = {},
): Promise<ServedJobs> {
  const location = await locationOf(target, surroundings);
  const [{ openAsGuest }, { serveJobsConsole }] = await Promise.all([
    import('../../queues/connection/guest/index.js'),
    import('../../server/jobs-console/index.js'),
  ]);
  // A stopped application's store is opened again and again, and would repeat its notices.
  const noted = new Set<string>();
  const note = (message: string): void => {
    if (!noted.has(message)) surroundings.terminal.note(`mmmq: ${escapeControls(message)}`);
    if (noted.add(message).size > 100) noted.clear();
  };
  const { queues, release } = await openAsGuest(location, { warn: note, error: note });
  try {
    const isOnPostgres = 'postgres' in location;
    const served = await serveJobsConsole({ queues, isOnPostgres, port, onAction, onError: note });
    const description = isOnPostgres
      ? `schema ${location.postgres.schema} of PostgreSQL at ${postgresAddress(location.postgres.url)}`
      : location.dir;
    return { ...served, description, release, close: () => served.close().finally(() => queues.close()) };
  } catch (error) {
    await queues.close();
    throw error;
  }
}

async function locationOf(
  { dir, database, schema }: JobTarget,
  { fileSystem, shell }: Surroundings,
): Promise<GuestLocation> {
  if (dir !== undefined && schema !== undefined) throw new CommandError('--schema applies only to PostgreSQL');
  if (dir !== undefined) return { dir: await directoryOf(dir, fileSystem) };
  const url = database === true ? shell.env['DATABASE_URL'] : database;
  if (!url) throw new CommandError('no database specified; pass --database postgres://... or set DATABASE_URL');
  // The errors omit the URL, which may hold a password.
  if (/^https?:/i.test(url))
    throw new CommandError('a broker serves its own console and admin API; name a data directory or PostgreSQL here');
  const urlProblem = postgresUrlProblem(url);
  if (urlProblem !== undefined) throw new CommandError(`the database URL ${urlProblem}`);
  const schemaProblem = brokerSchemaProblem(schema ?? BROKER_SCHEMA);
  if (schemaProblem !== undefined) throw new CommandError(`--schema ${schemaProblem}`);
  return { postgres: { url, schema: schema ?? BROKER_SCHEMA } };
}

async function directoryOf(given: string, fileSystem: FileSystem): Promise<string> {
  if (given.trim() === '' || IS_URL.test(given))
    throw new CommandError('the data directory must be a path such as ./data; pass a PostgreSQL URL with --database');
  const dir = realPathOf(given);
  const refusal = (problem: string, remedy: string): CommandError =>
    new CommandError(`${dir} ${problem}; ${remedy}. Nothing was created.`);
  const checkPath = "pass the dir of the application's mmmqConnection, or start the application once";
  const entries = await fileSystem.list(dir).catch(({ errno }: { errno?: string }) => {
    if (errno === 'ENOENT') throw refusal('does not exist', checkPath);
    if (errno === 'ENOTDIR') throw refusal('is not a directory', checkPath);
    throw refusal(`cannot be read (${errno})`, "run this command as the application's user");
  });
  if (entries.some(({ name }) => name === QUEUES_LOG)) return dir;
  throw refusal('holds no job queues', checkPath);
}
