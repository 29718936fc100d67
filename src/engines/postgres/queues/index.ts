export { Database, type EngineLogger, standbyBarrier, writeFailure } from '../database.js';
export { readEntries } from '../entries.js';
export type { Row, Statement, Value } from '../pipeline.js';
export type { PostgresOptions } from '../postgres.options.js';
export { prepareQueues } from '../schema/index.js';
export { JobNotifications } from './job-notifications.js';
export { NodeRegistry } from './node-registry.js';
