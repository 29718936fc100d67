export { COMPRESSIONS, isCompressionAvailable, type Compression } from './compression.js';
export { installedClientVersion } from './kafka-client.loader.js';
export type {
  ClusterMetadata,
  KafkaProtocol,
  KafkaRecord,
  ProduceAnswer,
  ProduceRequest,
  ProducerSession,
  SaslCredentials,
  TopicConfig,
  TopicMetadata,
} from './kafka-protocol.port.js';
export { KafkaRequestError, KafkaRequestFailure } from './kafka-request.error.js';
export { PlatformaticKafkaProtocol, type KafkaProtocolOptions } from './platformatic-kafka.protocol.js';
export { REQUEST_OVERHEAD_BYTES } from './produce-request.js';
export {
  BATCH_HEADER_BYTES,
  batchBytesOf,
  encodeBatch,
  encodeRecord,
  recordBytes,
  type EncodedRecord,
} from './record-batch.codec.js';
