export {
  type AppendValue,
  type CurrentTransaction,
  type DrizzleSql,
  drizzleTransaction,
  type DrizzleTransaction,
  knexTransaction,
  type KnexTransaction,
  kyselyTransaction,
  type KyselyTransaction,
  type MikroOrmEntityManager,
  mikroOrmTransaction,
  type OutboxTransaction,
  type PgClient,
  pgTransaction,
  prismaTransaction,
  type PrismaTransaction,
  type SequelizeInstance,
  sequelizeTransaction,
  type SequelizeTransaction,
  type TypeOrmManager,
  typeOrmTransaction,
} from './outbox-transaction.js';
export { loadPg } from './pg.loader.js';
export { DatabaseClock, type DatedRows } from './database-clock.js';
export { CommitFailedError, isDatabaseOutage, missingTransaction, serverErrorOf, SqlState } from './database-errors.js';
export { KnownServer, OtherServerError } from './known-server.js';
export { MarkedTransaction } from './marked-transaction.js';
export { hasMethod, hasMethodOf, type Library } from './libraries.js';
export { NoTransactionError, wrongHandle } from './no-transaction.js';
export { type Prisma8Statement, prisma8Statement, type Prisma8Transaction } from './prisma-8.js';
export { STARTUP_WAIT, whenAvailable } from './database-wait.js';
export { isolatedClientClass } from './isolated-client.js';
export { migrateSchema, NON_MIGRATION_FILE, type MigrationSet } from './migrate-schema.js';
export type { DatabasePassword, MigrateOptions } from './migrate.options.js';
export { PostgresDatabase, type DatabaseOptions, type Queries } from './postgres.database.js';
export { CommitWatch, HAS_SYNCHRONOUS_STANDBY, SAFE_COMMIT_SETTINGS } from './safe-commit.js';
export { SchemaCheck, type SchemaLayout } from './schema-check.js';
export { checkedSchemaName, quotedName } from './schema-name.js';
export { newStatementPrefix, seemsDirect, type Statement } from './session.js';
export { Standbys, STANDBYS_QUERY } from './standbys.js';
export { urlClientClass, warnOfIgnoredSchema } from './url-client.js';
