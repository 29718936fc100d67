export type { FetchedRecord, FetchPosition, FetchResult, UnreadableBatch } from './fetched-record.js';
export { KafkaReader, type FetchOptions } from './kafka-reader.js';
export { type PartitionLeader } from './topic-leaders.js';
