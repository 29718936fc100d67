export type { IndicatorResult } from '../common/health/index.js';
export {
  FailureCode,
  FailureHeader,
  HoldState,
  type Hold,
  type HoldRequest,
  type HoldScope,
  type HoldStore,
} from '../common/inbound/index.js';
export type { MetricsRegistry } from '../common/telemetry/index.js';
export { ErrorCode, InvalidValueError, MmmqError } from '../core/index.js';
export { SecurityProfile } from '../kafka/security/index.js';
export type { KafkaConnectionOptions } from '../kafka/settings/index.js';
export {
  ConsumerState,
  ProblemCode,
  type ConsumerStatus,
  type PartitionStatus,
  type Problem,
  type SubscriptionStatus,
} from './consumer-status.js';
export { KafkaConsumerHealthIndicator } from './kafka-consumer.health-indicator.js';
export { KafkaConsumerModule, type KafkaConsumerModuleAsyncOptions } from './kafka-consumer.module.js';
export type {
  KafkaConsumerOptions,
  KafkaRetryOptions,
  KafkaRetryTopic,
  KafkaSubscription,
  KafkaTransactionOptions,
  TransactionContext,
} from './kafka-consumer.options.js';
export { KafkaConsumer } from './kafka.consumer.js';
