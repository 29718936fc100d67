export { QueueHost, QueueHostModule } from './queue-host.js';
export { type QueueRoutes, queueRoutesAt, queuesPathOf } from './queue-routes.js';
