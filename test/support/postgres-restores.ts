import { join } from 'node:path';
import { runProgram } from '../postgres/local-postgres.js';
import { sql } from './postgres-engine.js';
import type { PostgresServer } from './postgres-server.js';

interface Original {
  readonly server: PostgresServer;
  readonly url: string;
  readonly schema: string;
  /** For dumps. */
  readonly directory: string;
}

/** @param meanwhile writes to the restored data, before the clients of the original can see it */
type Restore = (meanwhile: (url: string) => Promise<void>) => Promise<void>;

const nameOf = (url: string): string => new URL(url).pathname.slice(1);

/** The ways to bring back an earlier state of the engine's schema while the server and the nodes keep running. */
export const POSTGRES_RESTORES: Readonly<Record<string, (original: Original) => Promise<Restore>>> = {
  'a copy made with CREATE DATABASE … TEMPLATE': async ({ server, url }) => {
    const copy = await server.createDatabase();
    await sql(server.url, `DROP DATABASE ${nameOf(copy)}`);
    await whileClosed(server, url, `CREATE DATABASE ${nameOf(copy)} TEMPLATE ${nameOf(url)}`);
    return async (meanwhile) => {
      await meanwhile(copy);
      const [one, other] = [nameOf(url), nameOf(copy)];
      const rename = (from: string, to: string): string => `ALTER DATABASE ${from} RENAME TO ${to};`;
      await whileClosed(server, url, rename(one, `${one}_`) + rename(other, one) + rename(`${one}_`, other));
    };
  },

  pg_restore: (original) =>
    throughDump(original, (dump) => runProgram('pg_restore', ['--clean', '-1', '-d', original.url, dump]), '-Fc'),

  'a reload of the rows': async (original) => {
    const tables = await sql(original.url, 'SELECT tablename FROM pg_tables WHERE schemaname = $1', [original.schema]);
    const deletes = tables.map(([table]) => `DELETE FROM ${original.schema}.${table}`).join(';');
    const load = (dump: string): Promise<void> =>
      runProgram('psql', ['-X1', '-v', 'ON_ERROR_STOP=1', '-c', deletes, '-f', dump, original.url]);
    return throughDump(original, load, '--data-only');
  },
};

/** The later writes go to a scratch database, and come back in the dump that is loaded. */
async function throughDump(
  { server, url, schema, directory }: Original,
  load: (dump: string) => Promise<void>,
  format: string,
): Promise<Restore> {
  const dump = join(directory, 'dump');
  await runProgram('pg_dump', ['-Fc', '-n', schema, '-f', dump, url]);
  return async (meanwhile) => {
    const copy = await server.createDatabase();
    await runProgram('pg_restore', ['-d', copy, dump]);
    await meanwhile(copy);
    await runProgram('pg_dump', [format, '-n', schema, '-f', dump, copy]);
    // The restore can be the victim of a deadlock with a node's call.
    for (let isLoaded = false; !isLoaded;)
      isLoaded = await load(dump).then(
        () => true,
        (error: Error) => (error.message.includes('deadlock detected') ? false : Promise.reject(error)),
      );
  };
}

async function whileClosed(server: PostgresServer, url: string, text: string): Promise<void> {
  const name = nameOf(url);
  await sql(server.url, `ALTER DATABASE ${name} ALLOW_CONNECTIONS false`);
  await sql(server.url, 'SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = $1', [name]);
  await sql(server.url, text);
  await sql(server.url, `ALTER DATABASE ${name} ALLOW_CONNECTIONS true`);
}
