export { configuredTarget } from './configured-target.js';
export { migrate, undoMigration, type MigrationReport } from './migration.js';
