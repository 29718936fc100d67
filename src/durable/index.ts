export { DurableHandlers } from './durable-handlers.js';
