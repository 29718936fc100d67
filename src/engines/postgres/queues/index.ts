export { APPLICATION_NAME, clientConfigOf } from '../connection-pool.js';
export { ConnectionQuota, isTooManyConnections } from '../connection-quota.js';
export { COMMIT_AND_CHAIN, Database, type EngineLogger, isLockTimeout, writeFailure } from '../database.js';
export { readEntries } from '../entries.js';
export { followsCommit, type Row, type Statement, type Value } from '../pipeline.js';
export type { PostgresOptions } from '../postgres.options.js';
export {
  assertNoneHalfApplied,
  BESIDE_JOBS,
  clearHalfApplied,
  deniedError,
  grantsOf,
  guestRefusal,
  hasFunctionOf,
  inspectSchema,
  migrate,
  type Migration,
  prepareSchema,
  QUEUES,
  readAsGuest,
  schemaCheckOf,
  tryToRepairSequences,
  unfinishedMigration,
  unusable,
} from '../schema/index.js';
