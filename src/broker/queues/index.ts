export type { Patience } from './group-commit.js';
export { MemoryQueueLog, type QueueLog, type QueueLogger } from './log/index.js';
export { type ClientOptions, type QueueCall, QueueStore } from './queue-store.js';
export { afterPendingPromises } from './real-timers.js';
export {
  type Attempt,
  type AttemptOutcome,
  type CancelOptions,
  type CancelResult,
  type ChildState,
  type EventId,
  type FailureFields,
  type Finish,
  type Iteration,
  type JobView,
  type ListName,
  type NewJob,
  type Refusal,
  RefusedError,
  type SchedulerView,
  type Taken,
  type Taker,
} from './rules/index.js';
export {
  DEFAULT_LIMITS,
  type FailurePolicy,
  type GroupLimits,
  JOB_STATES,
  type JobState,
  type Json,
  type KeepRule,
  type ParentLink,
  type QueueLimits,
} from './state/index.js';
