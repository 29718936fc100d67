export { KafkaTopicReader } from './kafka-topic.reader.js';
