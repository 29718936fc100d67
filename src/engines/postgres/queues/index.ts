export { PostgresQueueLog } from './postgres.queue-log.js';
