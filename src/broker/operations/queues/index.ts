export { JobsElsewhere } from './jobs-elsewhere.js';
export { QueueAttentionService } from './queue-attention.service.js';
export { QueueJobsService } from './queue-jobs.service.js';
export { sumOf } from './queue-views.js';
export { jobSummaryOf } from './queue-views.js';
export { type OpenQueue, QueuesService } from './queues.service.js';
