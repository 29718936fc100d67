export {
  type Allowance,
  HEAP_BYTES_PER_TEXT_BYTE,
  HEAP_REMEDY,
  heapBytesOfJson,
  heapBytesOfTexts,
  NoRoomError,
} from './allowance.js';
export {
  effectiveSettings,
  GROUP_LIMITS,
  GROUP_REFRESH,
  GROUP_SETTINGS,
  GROUP_WINDOWS,
  type GroupIndex,
  type GroupLimits,
  type GroupSettings,
  TURNS,
} from './group-index.js';
export { groupIdOf, type JobGroup, UNGROUPED } from './job-group.js';
export {
  ANY_AGE,
  assertWithin,
  DEFAULT_LIMITS,
  HIGHEST_LIMITS,
  isJobLimitError,
  type ClientLimits,
  type QueueLimits,
  type RetentionAges,
} from './limits.js';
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
  numberOf,
  type ParentLink,
  type Position,
  QUEUE_OWNER,
  RECORD_COPIES,
  type Row,
  type RowList,
  StoredBlob,
  type Text,
  textOf,
  UNWRITTEN,
} from './rows.js';
export type { DatabaseRules, Deferred, QueueState, RateLimit, RuleState, Taker } from './rule-state.js';
export { FullQueue } from './full-queue.js';
export { CHARACTER_BYTES, HEAP_BYTES, HEAP_LIMIT_BYTES } from './heap.js';
export {
  type IndexChange,
  type IndexTotals,
  type Listed,
  type ListSize,
  NOTES_OF_JOBS,
  RESIDENT,
  type RowIndex,
  type SetId,
  textOfSetId,
} from './row-index.port.js';
export { type Starts, STORE_QUEUE, StoreState } from './store-state.js';
export {
  BusyError,
  type Change,
  ChangeSet,
  type EventRecord,
  type Loaded,
  type Locks,
  type OperationContext,
  type TextResults,
  Transaction,
  UnreadError,
} from './transaction.js';
