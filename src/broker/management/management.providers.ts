import type { Type } from '@nestjs/common';
import { AuditService } from './audit/audit.service.js';
import { DeadLetterLogs, DeadLettersService } from './dead-letters/index.js';
import { DispatchersService } from './dispatchers/index.js';
import { TasksService } from './tasks/index.js';
import { BacklogLimit } from './overview/backlog.js';
import { NodesService } from './overview/nodes.service.js';
import { OverviewService } from './overview/overview.service.js';
import { HoldersService } from './retention/holders.service.js';
import { RetentionService } from './retention/retention.service.js';
import { TrimLock } from './retention/trim-lock.js';
import { TopicsService } from './topics/topics.service.js';

/**
 * The services behind the admin API, the CLI and the console. They always run, because pauses, run-time dispatchers,
 * tasks and retention must work while the admin API is off.
 */
export const MANAGEMENT_SERVICES: readonly Type[] = [
  DispatchersService,
  DeadLetterLogs,
  DeadLettersService,
  TasksService,
  HoldersService,
  TrimLock,
  RetentionService,
  TopicsService,
  BacklogLimit,
  OverviewService,
  NodesService,
  AuditService,
];
