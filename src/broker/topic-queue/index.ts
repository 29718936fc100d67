export { VOIDED } from './append-queue.js';
export { IdempotencyMemory } from './idempotency-memory.js';
export { IDEMPOTENCY_LIMITS, type IdempotencyLimits } from './idempotency-window.js';
export { TopicQueueServiceState } from './topic-queue-service.state.js';
export { TOPIC_QUEUE_INITIALIZED, TopicQueueInitialized } from './topic-queue.events.js';
export { TopicQueueModule } from './topic-queue.module.js';
export { TopicQueueService } from './topic-queue.service.js';
export { TopicQueueState } from './topic-queue.state.js';
export { TopicQueue } from './topic-queue.js';
