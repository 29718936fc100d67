export { AuditService } from './audit/audit.service.js';
export { DeadLettersService } from './dead-letters/index.js';
export { dispatcherSettingsOf, DispatchersService } from './dispatchers/index.js';
export { TASKS_ROLE, TasksService } from './tasks/index.js';
export { MANAGEMENT_SERVICES } from './management.providers.js';
export { NodesService } from './overview/nodes.service.js';
export { counted, OverviewService } from './overview/overview.service.js';
export {
  fromDigits,
  integer,
  invalid,
  list,
  object,
  oneOf,
  optional,
  text,
  time,
  type Field,
} from './request-checks.js';
export { RetentionService } from './retention/retention.service.js';
export { TopicsService } from './topics/topics.service.js';
export { Role } from './role.js';
