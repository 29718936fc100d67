export { AuditService } from './audit/audit.service.js';
export { DeadLettersService } from './dead-letters/index.js';
export { dispatcherSettingsOf, DispatchersService, withHiddenValues } from './dispatchers/index.js';
export { JobsService } from './jobs/index.js';
export { ManagementModule } from './management.module.js';
export { OverviewService } from './overview/overview.service.js';
export { RetentionService } from './retention/retention.service.js';
export { TopicsService } from './topics/topics.service.js';
export { Role } from './role.js';
