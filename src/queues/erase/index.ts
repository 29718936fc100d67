export { eraseRemovedJobs } from './erase-removed-jobs.js';
