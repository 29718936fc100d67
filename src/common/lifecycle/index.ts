export { FailedStartModule } from './failed-start.module.js';
