export { COMPRESSIONS, isCompressionAvailable, type Compression } from './compression.js';
export { installedClientVersion } from './kafka-client.loader.js';
export { brokerError, isRetriable, KafkaCode, kafkaCodeOf } from './kafka-code.js';
export type {
  BrokerAddress,
  ClusterMetadata,
  KafkaProtocol,
  KafkaRecord,
  ProduceAnswer,
  ProduceRequest,
  ProducerSession,
  RawKafkaRecord,
  SaslCredentials,
  TopicConfig,
  TopicMetadata,
} from './kafka-protocol.port.js';
export { KafkaRequestError, KafkaRequestFailure } from './kafka-request.error.js';
export type { KafkaRequest, KafkaTransport, SendOptions } from './kafka-transport.port.js';
export { PlatformaticKafkaProtocol, type KafkaProtocolOptions } from './platformatic-kafka.protocol.js';
export { REQUEST_OVERHEAD_BYTES } from './produce-request.js';
export {
  BATCH_HEADER_BYTES,
  BATCH_LAYOUT,
  batchBytesOf,
  encodeBatch,
  encodeRecord,
  recordBytes,
  type EncodedRecord,
} from './record-batch.codec.js';
export { partitionKey, readPartitions, writePartitions, type TopicPartition } from './topic-partition.js';
export { WireReader, WireWriter } from './wire.js';
