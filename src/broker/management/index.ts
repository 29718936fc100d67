export { DeadLettersService } from './dead-letters/index.js';
export { DispatchersService } from './dispatchers/index.js';
export { JobsService } from './jobs/index.js';
export { ManagementModule } from './management.module.js';
