export { type AffectedJob, inspectJobs, type JobDamage } from './job-damage.js';
