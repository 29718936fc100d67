export {
  CONNECTION_OPTION_NAMES,
  connectionSettings,
  protocolOptionsOf,
  type ConnectionSettings,
  type KafkaConnectionOptions,
} from './connection.settings.js';
export { BATCH_HEADROOM_BYTES, type DestinationSettings } from './destination.settings.js';
export {
  Activation,
  PRODUCER_PROFILE,
  type AttestationOptions,
  type KafkaCertificateOptions,
  type KafkaCredentialsOptions,
  type KafkaDestination,
  type KafkaOAuthCredentialsOptions,
  type KafkaOptions,
  type KafkaProducerOptions,
  type KafkaTlsCredentialsOptions,
  type ProvisioningOptions,
} from './kafka.options.js';
export { kafkaSettings, type AttestationSettings, type KafkaSettings } from './kafka.settings.js';
export { FIXED_PRODUCER_SETTINGS, producerSettings } from './producer.settings.js';
