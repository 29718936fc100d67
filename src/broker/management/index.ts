export { DeadLettersService } from './dead-letters/index.js';
export { JobsService } from './jobs/index.js';
export { ManagementModule } from './management.module.js';
