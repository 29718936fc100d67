export { type QueueRoutes, queueRoutesAt, queuesPathOf } from './queue-routes.js';
