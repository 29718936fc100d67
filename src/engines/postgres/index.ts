export { Database } from './database.js';
export { PostgresEngine } from './postgres.engine.js';
export { PostgresMigrationTarget } from './postgres.migration-target.js';
export type { PostgresOptions } from './postgres.options.js';
export { inspectSchema } from './schema/index.js';
