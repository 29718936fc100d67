export type { FetchedRecord, FetchPosition, FetchResult, UnreadableBatch } from './fetched-record.js';
export { KafkaReader, type FetchOptions } from './kafka-reader.js';
export type { LogHistory } from './log-history.js';
export { checksumOf, markAfter, NO_EPOCH, type LogMark } from './log-mark.js';
export { type PartitionLeader } from './topic-leaders.js';
