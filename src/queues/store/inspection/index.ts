export { type AffectedJob, inspectJobs, type JobCensus, type JobDamage } from './job-damage.js';
