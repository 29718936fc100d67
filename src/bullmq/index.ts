export type { QueueLimits } from '../broker/queues/index.js';
export { ErrorCode, InvalidValueError, MmmqError } from '../core/index.js';
export { createMmmqBackend, type MmmqConnection, mmmqConnection } from './connection.js';
export type {
  CommonConnectionOptions,
  DirectoryConnection,
  MemoryConnection,
  MmmqConnectionOptions,
} from './connection.options.js';
