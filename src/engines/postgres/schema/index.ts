export { prepareQueues, prepareSchema, unusable } from './prepare-schema.js';
