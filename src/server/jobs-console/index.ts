export { type JobsConsole, serveJobsConsole } from './jobs-console.js';
