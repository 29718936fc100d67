export { AdminEndpoint } from './admin.endpoint.js';
export { ADMIN_PATH, AdminServices } from './admin.services.js';
export { AdminBodyClaim } from './body.claim.js';
export { BrokerController } from './broker.controller.js';
export { DispatchersController } from './dispatchers.controller.js';
export { JobsController } from './jobs.controller.js';
export { problemResponse } from './problem.js';
export { SchedulesController } from './schedules.controller.js';
export { TopicsController } from './topics.controller.js';
