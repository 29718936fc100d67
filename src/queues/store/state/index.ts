export {
  GROUP_LIMITS,
  GROUP_WINDOWS,
  type GroupIndex,
  type GroupLimits,
  type JobGroup,
  TURNS,
  UNGROUPED,
} from './group-index.js';
export { assertWithin, DEFAULT_LIMITS, HIGHEST_LIMITS, type QueueLimits } from './limits.js';
export {
  type Cancellation,
  DETAIL_TEXTS,
  type FailurePolicy,
  hasTexts,
  type Job,
  JOB_STATES,
  type JobDetails,
  JobRow,
  type JobState,
  type Json,
  type KeepRule,
  type Lock,
  logBytesOf,
  MetadataRow,
  type ParentLink,
  QUEUE_OWNER,
  type Row,
  StoredText,
  type Text,
  textOf,
  UNWRITTEN,
} from './rows.js';
export { QueueState, StoreState } from './store-state.js';
export {
  type Change,
  ChangeSet,
  type EventRecord,
  type Loaded,
  type OperationContext,
  STORE_QUEUE,
  Transaction,
} from './transaction.js';
