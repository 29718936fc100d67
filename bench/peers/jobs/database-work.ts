import { createRequire } from 'node:module';
import { PACKAGE_DIST } from '../../harness/package-dist.js';
import { withClient } from '../../harness/postgres.js';

/** The bytes of WAL that the server has written since it was created. */
export async function walBytesOf(url: string): Promise<number> {
  const query = "SELECT pg_current_wal_insert_lsn() - '0/0' AS bytes";
  const { rows } = await withClient(url, (client) => client.query<{ bytes: string }>(query));
  return Number(rows[0]?.bytes);
}

/** Reports each step that mmmq sends from this process. The server's statistics would be up to a second late. */
export function onEachStep(listener: () => void): void {
  const { prototype } = (createRequire(`${PACKAGE_DIST}/`)('pg') as typeof import('pg')).Connection;
  const { bind, parse } = prototype;
  // A prepared statement is parsed once. Its name is unique, and an unnamed one is bound before the next is parsed.
  const isStep = new Map<string | undefined, boolean>();
  prototype.parse = function (query, more) {
    isStep.set(query.name, query.text.includes('job_step'));
    parse.call(this, query, more);
  };
  prototype.bind = function (config, more) {
    if (isStep.get(config?.statement) === true) listener();
    bind.call(this, config, more);
  };
}
