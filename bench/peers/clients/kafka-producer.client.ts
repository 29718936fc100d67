import { join } from 'node:path';
import { Admin } from '@platformatic/kafka';
import { PACKAGE_DIST } from '../../harness/package-dist.js';
import type { ConnectTo } from '../generator/client.js';
import { numberedBytes, TOPIC } from '../generator/numbered-message.js';
import { waitForLeaders } from './kafka-leaders.js';

type Producers = typeof import('../../../dist/kafka/producer/index.js');
type Protocol = typeof import('../../../dist/kafka/protocol/index.js');
type Settings = typeof import('../../../dist/kafka/settings/index.js');

const load = (folder: string): Promise<unknown> => import(join(PACKAGE_DIST, 'kafka', folder, 'index.js'));
const { KafkaProducer } = (await load('producer')) as Producers;
const { encodeRecord, PlatformaticKafkaProtocol } = (await load('protocol')) as Protocol;
const { producerSettings } = (await load('settings')) as Settings;

/** As large as the batches of the Kafka engine. The default of 128 KiB would give this client more round trips. */
const BATCH_MAX_BYTES = 1_000_000;

/** The package's own Kafka producer, writing to one partition with no broker of mmmq in between. */
export const connectTo: ConnectTo = async ({ port }) => {
  const admin = new Admin({ clientId: 'bench', bootstrapBrokers: [`127.0.0.1:${port}`] });
  await admin.createTopics({ topics: [TOPIC], partitions: 1, replicas: 1 });
  await waitForLeaders(admin, TOPIC, 1);
  const protocol = await PlatformaticKafkaProtocol.open({
    bootstrapServers: [{ host: '127.0.0.1', port }],
    clientId: 'bench',
    connectTimeoutMs: 5000,
    requestTimeoutMs: 5000,
  });
  const producer = new KafkaProducer(protocol, producerSettings({ batchMaxBytes: BATCH_MAX_BYTES }).producer);
  const publishMany = async (numbers: readonly number[]): Promise<void> => {
    const timestampMs = Date.now();
    const records = numbers.map((number) =>
      encodeRecord({ key: null, value: numberedBytes(number), headers: [], timestampMs }),
    );
    for (const { kind } of await producer.sendInOrder({ topic: TOPIC, partitions: 1 }, records))
      if (kind !== 'ACKNOWLEDGED') throw new Error(`a record was ${kind}`);
  };
  return {
    publish: (number) => publishMany([number]),
    publishMany,
    async remove() {
      await producer.close(0);
      await protocol.close();
      await admin.deleteTopics({ topics: [TOPIC] });
      await admin.close();
    },
  };
};
