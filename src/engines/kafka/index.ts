export { kafkaEngineSettings } from './cluster/kafka-engine.settings.js';
export { KafkaEngine } from './kafka.engine.js';
export { KafkaMigrationTarget } from './kafka.migration-target.js';
