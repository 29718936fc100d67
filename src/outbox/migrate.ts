import type { Client } from 'pg';
import { missingPackage, OptionRules } from '../common/options/index.js';
import { OutboxDatabaseError } from './append/index.js';
import {
  applyText,
  BEGIN,
  checkedSchemaName,
  isolatedClientClass,
  missingGrant,
  quotedName,
  sessionSettings,
  STARTUP_WAIT,
  whenAvailable,
} from './database/index.js';
import { migrationsDirectory, NON_MIGRATION_FILE } from './migrations-directory.js';

/** Records the applied migrations, in the outbox schema. */
const MIGRATIONS_TABLE = 'outbox_migration';
/** The advisory lock of node-pg-migrate, so this also waits for a process that takes it for its session. */
const MIGRATION_LOCK = '7241865325823964';
const NO_TIMEOUTS = { lockTimeoutMs: 0, statementTimeoutMs: 0, queryTimeoutMs: 0 };
const TRANSACTION_CONTROL = /^(BEGIN|COMMIT|ROLLBACK);?$/;
const CONNECT_TIMEOUT_MS = 30_000;

export interface MigrateOptions {
  /** How long to wait for a database that is unavailable: 0 to 3,600,000 ms; 0 by default. */
  readonly waitMs?: number | undefined;
  /** Called once with the reason, when the wait begins. */
  readonly onWait?: ((message: string) => void) | undefined;
}

/**
 * Applies pending outbox migrations and creates the schema if it is missing. It is idempotent and safe to run
 * concurrently: one process migrates while the others wait. There are no down migrations.
 * @returns the names of the migrations applied by this call
 * @throws {MmmqError} if `pg` or `node-pg-migrate` is not installed, or the schema name is invalid
 * @throws {OutboxDatabaseError} the role lacks a privilege; the message names the grant
 */
export async function migrateOutbox(
  connectionString: string,
  schema: string,
  options: MigrateOptions = {},
): Promise<readonly string[]> {
  checkedSchemaName('the outbox schema', schema);
  const waitMs = new OptionRules('migrateOutbox').integer('waitMs', options.waitMs, STARTUP_WAIT);
  const PgClient = isolatedClientClass();
  const runner = await loadRunner();
  const dir = migrationsDirectory();
  const client = await whenAvailable(() => begun(PgClient, connectionString, schema), {
    waitMs,
    onWait: options.onWait,
  });
  try {
    await client.query(`SELECT pg_advisory_xact_lock(${MIGRATION_LOCK})`);
    await ensureSchema(client, schema);
    const done = await runner({
      dbClient: withinTransaction(client),
      dir,
      ignorePattern: `.*(?:${NON_MIGRATION_FILE.source})`,
      migrationsTable: MIGRATIONS_TABLE,
      // The option `schema` would set the search path of the session.
      migrationsSchema: schema,
      direction: 'up',
      noLock: true,
      // The return value reports the result.
      log: () => undefined,
    });
    await client.query('COMMIT');
    return done.map(({ name }) => name);
  } catch (error) {
    throw await explained(client, schema, error);
  } finally {
    await client.end();
  }
}

/**
 * Connects and begins the one transaction that holds the lock and the settings, because a pooler keeps nothing between
 * two. A pooler may accept the connection while its server is down, so only the first statement proves availability.
 */
async function begun(
  PgClient: ReturnType<typeof isolatedClientClass>,
  connectionString: string,
  schema: string,
): Promise<Client> {
  const client = new PgClient({
    connectionString,
    application_name: 'mmmq-outbox-migrate',
    connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
  });
  client.on('error', () => undefined);
  await client.connect();
  try {
    await client.query(`${BEGIN}; ${applyText(sessionSettings(schema, NO_TIMEOUTS), 'transaction')}`);
    return client;
  } catch (error) {
    await client.end();
    throw error;
  }
}

/** Asks the server for the role's privileges, because the runner drops the SQLSTATE of some errors. */
async function explained(client: Client, schema: string, error: unknown): Promise<unknown> {
  const reason = await client
    .query('ROLLBACK')
    .then(() => missingGrant(client, schema, MIGRATIONS_TABLE))
    .catch(() => undefined);
  if (reason === undefined) return error;
  return new OutboxDatabaseError(`cannot migrate the outbox in schema ${JSON.stringify(schema)}: ${reason}`, {
    cause: error,
  });
}

/** The client for the runner, which must not begin or end transactions of its own. */
function withinTransaction(client: Client): Client {
  const query = async (text: string, values?: unknown[]): Promise<unknown> =>
    TRANSACTION_CONTROL.test(text) ? { rows: [] } : client.query(text, values);
  return { query } as Client;
}

/** Checks first, because even IF NOT EXISTS requires the CREATE privilege. */
async function ensureSchema(client: Client, schema: string): Promise<void> {
  const { rows } = await client.query('SELECT FROM pg_catalog.pg_namespace WHERE nspname = $1', [schema]);
  if (rows.length === 0) await client.query(`CREATE SCHEMA ${quotedName(schema)}`);
}

/** Loaded lazily: appending and publishing do not need it. */
async function loadRunner(): Promise<typeof import('node-pg-migrate').runner> {
  try {
    return (await import('node-pg-migrate')).runner;
  } catch (error) {
    throw missingPackage('migrating the outbox tables needs node-pg-migrate', 'npm install node-pg-migrate@9', error);
  }
}
