export { QUEUES } from './0003-queues.sql.js';
export { EARLY_RELEASE_VERSION } from './0006-early-release.sql.js';
export { UNLOCKED_FLUSH_VERSION } from './0008-unlocked-flush.sql.js';
export { LEASE_SLOTS_VERSION } from './0009-lease-slots.sql.js';
export { guestRefusal, inspectSchema, readAsGuest } from './existing-schema.js';
export { assertNoneHalfApplied, clearHalfApplied, hasFunctionOf } from './half-applied.js';
export { ENGINE_LAYOUT, schemaCheckOf, tryToRepairSequences } from './layout.js';
export { migrate, type Migration } from './migrate.js';
export { BESIDE_JOBS, deniedError, grantsOf, prepareSchema, unfinishedMigration, unusable } from './prepare-schema.js';
