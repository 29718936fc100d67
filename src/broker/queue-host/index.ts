export { QueueHost, QueueHostModule } from './queue-host.js';
