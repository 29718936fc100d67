import { OptionRules } from '../common/options/index.js';
import { type MigrateOptions, migrateSchema, type MigrationSet, STARTUP_WAIT } from '../common/postgres/index.js';
import { OutboxDatabaseError } from './append/index.js';
import { migrationsDirectory } from './migrations-directory.js';

export type { MigrateOptions };

const OUTBOX: MigrationSet = {
  subject: 'outbox',
  directory: migrationsDirectory,
  failure: (message, options) => new OutboxDatabaseError(message, options),
};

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
  const waitMs = new OptionRules('migrateOutbox').integer('waitMs', options.waitMs, STARTUP_WAIT);
  return await migrateSchema(OUTBOX, connectionString, schema, { waitMs, onWait: options.onWait });
}
