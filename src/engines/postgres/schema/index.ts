export { prepareSchema, unusable } from './prepare-schema.js';
