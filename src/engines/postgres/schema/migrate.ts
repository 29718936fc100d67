import type { Database } from '../database.js';

export interface Migration {
  /** Its row in `broker_version`. */
  readonly version: number;
  readonly sql: string;
  /** An SQL condition that shows its changes. By default, all tables and functions that it creates must exist. */
  readonly isPresent?: string;
  /** An SQL condition that shows an earlier state of something that it changes. See `half-applied.ts`. */
  readonly isUndone?: (schema: string) => string;
  /** PL/pgSQL that drops what it has created. Absent if those objects can keep data that a restore was to replace. */
  readonly dropLeftovers?: string;
  /** The table into which it inserts one row of defaults, and the tables whose data is unusable without that row. */
  readonly firstRow?: { readonly table: string; readonly describes: readonly string[] };
}

/** Running nodes queue behind a migration that waits for a table. */
const TABLE_LOCK_TIMEOUT_MS = 500;
/** Extends the timeout by a minute, because a node may wait for another one's migration. */
const MIGRATION_BYTES = 60 * 1024 * 1024;
const CREATED_NAME = /^CREATE (?:UNLOGGED TABLE|TABLE|FUNCTION) (\w+)/gm;

/** A catalog query sees a table that another node has just created, unlike `to_regclass`, which uses a cache. */
export const hasVersionTable = (schema: string): string => `EXISTS (
  SELECT FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
  WHERE nspname = '${schema}' AND relname = 'broker_version')`;

/**
 * One transaction under an advisory lock, so nodes can start together and a kill leaves nothing half done.
 * @param afterwards PL/pgSQL that runs last. Its variable `v_existing` has the oids of the relations and functions that
 * the schema had before.
 */
export async function migrate(database: Database, migrations: readonly Migration[], afterwards = ''): Promise<void> {
  const { schema } = database.options;
  const text = `DO $do$ DECLARE v_existing oid[]; BEGIN
    PERFORM pg_advisory_xact_lock(hashtextextended('mmmq broker schema ${schema}', 0));
    IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = '${schema}') THEN CREATE SCHEMA "${schema}"; END IF;
    IF NOT ${hasVersionTable(schema)} THEN
      CREATE TABLE "${schema}".broker_version (version integer PRIMARY KEY);
    END IF;
    SET LOCAL lock_timeout = ${TABLE_LOCK_TIMEOUT_MS};
    v_existing := ARRAY(SELECT oid FROM ${objectsOf(schema)});
    ${migrations.map((migration) => stepOf(migration, schema) + firstRowOf(migration, schema)).join('\n')}
    ${afterwards}
  END $do$`;
  await database.query(text, [], { bytes: MIGRATION_BYTES, lockTimeoutMs: 0 });
}

export function oidOf(schema: string): string {
  return `(SELECT oid FROM pg_namespace WHERE nspname = '${schema}')`;
}

export function createdNamesOf(sql: string): string[] {
  return Array.from(sql.matchAll(CREATED_NAME), ([, name]) => name as string);
}

export function objectsOf(schema: string): string {
  return `(SELECT oid, relname, relnamespace FROM pg_class UNION ALL SELECT oid, proname, pronamespace FROM pg_proc)
    AS objects (oid, name, namespace) WHERE namespace = ${oidOf(schema)}`;
}

/**
 * After `pg_dump --schema-only` or a `TRUNCATE`, the schema has a migration's objects, but not its rows. The migration
 * is then only recorded. A restore that is still loading rows has no primary keys yet, so `ON CONFLICT` fails there.
 */
function stepOf({ version, sql, isPresent }: Migration, schema: string): string {
  const names = createdNamesOf(sql);
  // A migration that only replaces functions can run again.
  const hasObjects =
    names.length === 0 ? 'false' : `'{${names.join()}}' <@ ARRAY(SELECT name FROM ${objectsOf(schema)})`;
  return `IF NOT EXISTS (SELECT FROM broker_version WHERE version = ${version}) THEN
    IF (${isPresent ?? hasObjects}) IS NOT TRUE THEN EXECUTE $migration$${sql}$migration$; END IF;
    INSERT INTO broker_version VALUES (${version}) ON CONFLICT (version) DO NOTHING;
  END IF;`;
}

function firstRowOf({ firstRow }: Migration, schema: string): string {
  if (firstRow === undefined) return '';
  const { table, describes } = firstRow;
  return `IF NOT EXISTS (SELECT FROM ${table}) THEN
    IF ${describes.map((name) => `EXISTS (SELECT FROM ${name})`).join(' OR ')} THEN
      RAISE 'schema ${schema} has data, but its table ${table} is empty; restore a backup, or empty all its tables';
    END IF;
    INSERT INTO ${table} DEFAULT VALUES ON CONFLICT (is_only) DO NOTHING;
  END IF;`;
}
