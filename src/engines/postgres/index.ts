export { PostgresEngine } from './postgres.engine.js';
export { PostgresMigrationTarget } from './postgres.migration-target.js';
export type { PostgresOptions } from './postgres.options.js';
