import { KafkaRequestError, KafkaRequestFailure } from './kafka-request.error.js';

/** The Kafka error codes that readers, group members and administration distinguish or report by name. */
export const KafkaCode = {
  NONE: 0,
  OFFSET_OUT_OF_RANGE: 1,
  CORRUPT_MESSAGE: 2,
  UNKNOWN_TOPIC_OR_PARTITION: 3,
  LEADER_NOT_AVAILABLE: 5,
  NOT_LEADER_OR_FOLLOWER: 6,
  REQUEST_TIMED_OUT: 7,
  REPLICA_NOT_AVAILABLE: 9,
  MESSAGE_TOO_LARGE: 10,
  OFFSET_METADATA_TOO_LARGE: 12,
  COORDINATOR_LOAD_IN_PROGRESS: 14,
  COORDINATOR_NOT_AVAILABLE: 15,
  NOT_COORDINATOR: 16,
  INVALID_TOPIC: 17,
  NOT_ENOUGH_REPLICAS: 19,
  NOT_ENOUGH_REPLICAS_AFTER_APPEND: 20,
  ILLEGAL_GENERATION: 22,
  INCONSISTENT_GROUP_PROTOCOL: 23,
  INVALID_GROUP_ID: 24,
  UNKNOWN_MEMBER_ID: 25,
  INVALID_SESSION_TIMEOUT: 26,
  REBALANCE_IN_PROGRESS: 27,
  TOPIC_AUTHORIZATION_FAILED: 29,
  GROUP_AUTHORIZATION_FAILED: 30,
  CLUSTER_AUTHORIZATION_FAILED: 31,
  TOPIC_ALREADY_EXISTS: 36,
  INVALID_REPLICATION_FACTOR: 38,
  INVALID_CONFIG: 40,
  NOT_CONTROLLER: 41,
  POLICY_VIOLATION: 44,
  KAFKA_STORAGE_ERROR: 56,
  NON_EMPTY_GROUP: 68,
  GROUP_ID_NOT_FOUND: 69,
  FENCED_LEADER_EPOCH: 74,
  UNKNOWN_LEADER_EPOCH: 75,
  OFFSET_NOT_AVAILABLE: 78,
  MEMBER_ID_REQUIRED: 79,
  GROUP_MAX_SIZE_REACHED: 81,
  GROUP_SUBSCRIBED_TO_TOPIC: 86,
  THROTTLING_QUOTA_EXCEEDED: 89,
} as const;

const NAMES: ReadonlyMap<number, string> = new Map(Object.entries(KafkaCode).map(([name, code]) => [code, name]));

const RETRIABLE_CODES: ReadonlySet<number | undefined> = new Set([
  KafkaCode.UNKNOWN_TOPIC_OR_PARTITION,
  KafkaCode.LEADER_NOT_AVAILABLE,
  KafkaCode.NOT_LEADER_OR_FOLLOWER,
  KafkaCode.REQUEST_TIMED_OUT,
  KafkaCode.REPLICA_NOT_AVAILABLE,
  KafkaCode.COORDINATOR_LOAD_IN_PROGRESS,
  KafkaCode.COORDINATOR_NOT_AVAILABLE,
  KafkaCode.NOT_COORDINATOR,
  KafkaCode.NOT_ENOUGH_REPLICAS,
  KafkaCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  KafkaCode.NOT_CONTROLLER,
  KafkaCode.KAFKA_STORAGE_ERROR,
  KafkaCode.FENCED_LEADER_EPOCH,
  KafkaCode.UNKNOWN_LEADER_EPOCH,
  KafkaCode.OFFSET_NOT_AVAILABLE,
  KafkaCode.THROTTLING_QUOTA_EXCEEDED,
]);

const RETRIABLE_FAILURES: ReadonlySet<KafkaRequestFailure> = new Set([
  KafkaRequestFailure.UNREACHABLE,
  KafkaRequestFailure.CONNECTION_LOST,
  KafkaRequestFailure.REQUEST_TIMED_OUT,
  KafkaRequestFailure.TOKEN_UNAVAILABLE,
]);

/** @param action what failed, such as "fetch orders-0" */
export function brokerError(action: string, code: number, detail = ''): KafkaRequestError {
  const name = NAMES.get(code);
  return new KafkaRequestError(
    `cannot ${action}: Kafka returned error ${code}${name ? ` (${name})` : ''}${detail ? `: ${detail}` : ''}`,
    KafkaRequestFailure.BROKER_ERROR,
    true,
    code,
  );
}

/** The Kafka error code in whatever was thrown. */
export function kafkaCodeOf(error: unknown): number | undefined {
  return error instanceof KafkaRequestError ? error.errorCode : undefined;
}

/** Whether the failure can end without an operator: a lost connection, an election or a coordinator that loads. */
export function isRetriable(error: unknown): boolean {
  return (
    error instanceof KafkaRequestError &&
    (RETRIABLE_FAILURES.has(error.failure) || RETRIABLE_CODES.has(error.errorCode))
  );
}
