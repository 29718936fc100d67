export { GenerationReason, type KafkaPublisherObserver } from './kafka-publisher.observer.js';
export type { KafkaPublisherParts } from './kafka-publisher.parts.js';
export { RecordHeader, recordOf } from './kafka-record.js';
export { KafkaPublisher } from './kafka.publisher.js';
