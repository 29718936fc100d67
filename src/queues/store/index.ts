export type { StorageRetry } from './group-commit.js';
export { MemoryQueueLog } from './log/index.js';
export { endsAttempt } from './operations.js';
export type {
  AttemptId,
  CallId,
  ClientOptions,
  ConnectedClient,
  JobTransactions,
  QueueAccess,
  QueueCall,
} from './queue-access.js';
export { QueueStore, type QueueStoreOptions } from './queue-store.js';
export {
  afterPendingPromises,
  areTimersFake,
  clearInterval,
  clearTimeout,
  monotonicMs,
  setInterval,
  setTimeout,
} from './real-timers.js';
export {
  isTooLarge,
  type QueueResponse,
  type QueueTransport,
  type RequestContext,
  TransportError,
} from './remote/queue-transport.port.js';
export { allowancesOf, runWithin, waitingForRoom } from './remote/budgeted-calls.js';
export { Reservation } from './remote/memory-budget.js';
export { RequestError } from './remote/protocol.js';
export { answerText } from './remote/stream-format.js';
export { serveFrames, serveSocket } from './remote/frame-server.js';
export { PING, readFrames, writeFrame } from './remote/frames.js';
export { HttpQueueTransport } from './remote/http.transport.js';
export { QueueServer, type QueueServerOptions } from './remote/queue-server.js';
export { RemoteQueues, type RemoteQueuesOptions } from './remote/remote-queues.js';
export {
  ALL_QUEUES,
  type Attempt,
  type AttemptOutcome,
  type CancelOptions,
  type CancelResult,
  type ChildPage,
  type ChildState,
  type EventId,
  type FailureFields,
  type Fed,
  type FedMessage,
  type Finish,
  type FoundJob,
  type GroupView,
  type ImportedChild,
  type ImportedJob,
  type ImportedScheduler,
  type ImportOutcome,
  type Iteration,
  type JobVersion,
  type JobView,
  type ListName,
  type NewJob,
  type QueueDiagnosis,
  type QueueSummary,
  type Refusal,
  RefusedError,
  type SchedulerView,
  type SearchCursor,
  type Skipped,
  type StoredCompletion,
  type StoreDiagnosis,
  type Taken,
} from './rules/index.js';
export {
  assertWithin,
  DEFAULT_LIMITS,
  HEAP_BYTES,
  HIGHEST_LIMITS,
  type FailurePolicy,
  type GroupLimits,
  JOB_STATES,
  type JobState,
  type Json,
  type KeepRule,
  NoRoomError,
  type ParentLink,
  type QueueLimits,
  type Taker,
} from './state/index.js';
