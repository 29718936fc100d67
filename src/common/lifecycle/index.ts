export { FailedStartModule } from './failed-start.module.js';
export { Unlogged } from './unlogged.js';
