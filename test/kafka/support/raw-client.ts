import {
  encodeBatch,
  encodeRecord,
  PlatformaticKafkaProtocol,
  type KafkaTransport,
  type RawKafkaRecord,
} from '../../../src/kafka/protocol/index.js';
import { findOldestInstallation, type KafkaClusterOptions } from '../../kafka-cluster/index.js';

const NO_SESSION = { producerId: -1n, producerEpoch: -1 };

/** MMMQ_TEST_OLDEST_KAFKA=1 runs a spec on the oldest supported Kafka instead of the current one. */
export async function chosenKafka(): Promise<KafkaClusterOptions> {
  return process.env['MMMQ_TEST_OLDEST_KAFKA'] === '1' ? { installation: await findOldestInstallation() } : {};
}

/** Plaintext connections to the given `host:port` addresses. */
export function openTransport(servers: readonly string[]): Promise<KafkaTransport> {
  return PlatformaticKafkaProtocol.open({
    bootstrapServers: servers.map((server) => ({ host: '127.0.0.1', port: Number(server.split(':')[1]) })),
    clientId: 'raw-client',
    connectTimeoutMs: 20_000,
    requestTimeoutMs: 20_000,
  });
}

/** Writes one batch. A string stands for a record with that value. */
export async function writeRecords(
  transport: KafkaTransport,
  topic: string,
  records: readonly (string | Partial<RawKafkaRecord>)[],
  partition = 0,
): Promise<void> {
  const encoded = records.map((record) =>
    encodeRecord({
      key: null,
      value: null,
      headers: [],
      timestampMs: Date.now(),
      ...(typeof record === 'string' ? { value: Buffer.from(record) } : record),
    }),
  );
  const { topics } = await transport.metadata([topic]);
  const { errorCode } = await transport.produce({
    leaderId: topics.get(topic)?.partitions[partition]?.leaderId ?? -1,
    topic,
    partition,
    batch: encodeBatch(encoded, NO_SESSION, -1),
    replicaTimeoutMs: 10_000,
    requestTimeoutMs: 20_000,
  });
  if (errorCode !== 0) throw new Error(`cannot write to ${topic}: Kafka error ${errorCode}`);
}
