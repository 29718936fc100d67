import { randomUUID } from 'node:crypto';
import { chmod } from 'node:fs/promises';
import { join } from 'node:path';
import { Client } from 'pg';
import { PACKAGE_DIST } from './package-dist.js';
import type { Workbench } from './workbench.js';

type PostgresTests = typeof import('../../test/postgres/dist/postgres/local-postgres.js');

/** The same server that the `mmmq/outbox` tests use. */
const { LocalPostgres } = (await import(
  join(PACKAGE_DIST, '../test/postgres/dist/postgres/local-postgres.js')
)) as PostgresTests;

/** Large enough that no checkpoint happens during a measurement. */
const SETTINGS = { shared_buffers: '256MB', max_wal_size: '4GB', max_connections: 100 };

/**
 * Starts a private PostgreSQL in the measured directory. fsync and synchronous_commit are on, as by default.
 * @returns the URL for a superuser
 */
export async function startPostgres(bench: Workbench, more: Readonly<Record<string, string>> = {}): Promise<string> {
  const parentDirectory = await bench.directory();
  // Under root, the server runs as another user, who needs access to the directory.
  await chmod(parentDirectory, 0o755);
  const starting = LocalPostgres.start({ parentDirectory, settings: { ...SETTINGS, ...more } });
  bench.adopt(() => ({
    stop: () =>
      starting.then(
        (server) => server.stop(),
        () => undefined,
      ),
  }));
  return (await starting).url;
}

/**
 * @param template the URL of a database to copy, which must have no open connections
 * @returns the URL of the new database, which is empty if there is no template
 */
export async function newDatabase(url: string, template?: string): Promise<string> {
  const name = `bench_${randomUUID().replaceAll('-', '')}`;
  const source = template === undefined ? 'template1' : new URL(template).pathname.slice(1);
  await withClient(url, (client) => client.query(`CREATE DATABASE ${name} TEMPLATE ${source}`));
  const created = new URL(url);
  created.pathname = `/${name}`;
  return created.href;
}

/** @param schema the search_path */
export async function withClient<Result>(
  url: string,
  use: (client: Client) => Promise<Result>,
  schema = 'public',
): Promise<Result> {
  const client = new Client({ connectionString: url, options: `-c search_path=${schema}` });
  await client.connect();
  try {
    return await use(client);
  } finally {
    await client.end();
  }
}
