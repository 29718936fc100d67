export type { QueueLimits } from '../broker/queues/index.js';
export { createMmmqBackend, type MmmqConnection, mmmqConnection } from './connection.js';
export type { DirectoryConnection, MemoryConnection, MmmqConnectionOptions } from './connection.options.js';
export type { MmmqBackend } from './mmmq.backend.js';
