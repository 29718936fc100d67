export type { FetchedRecord, FetchPosition, FetchResult, Isolation, UnreadableBatch } from './fetched-record.js';
export { KafkaReader, type FetchOptions, type KafkaReaderOptions, type OffsetQuery } from './kafka-reader.js';
export { TopicLeaders, type PartitionLeader } from './topic-leaders.js';
