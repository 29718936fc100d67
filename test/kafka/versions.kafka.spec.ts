import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { COMPRESSIONS, isCompressionAvailable, type Compression } from '../../src/kafka/protocol/index.js';
import { KafkaPublisher } from '../../src/kafka/publisher/index.js';
import { API_KEYS, findOldestInstallation, KafkaCluster, readWithJava } from '../kafka-cluster/index.js';
import { recordingLogger } from '../support/disk-queue.js';
import { until } from '../support/until.js';
import { destinationOf } from './support/kafka-path.js';

const ATTRIBUTES_AT = 21;
const LARGE_BYTES = 900_000;

describe.each([
  ['the oldest supported Kafka', findOldestInstallation, { produce: 9, initProducerId: 4 }],
  ['the current Kafka', undefined, { produce: 11, initProducerId: 5 }],
])('%s', (_name, find, versions) => {
  let cluster: KafkaCluster;
  let publisher: KafkaPublisher;

  beforeAll(async () => {
    cluster = await KafkaCluster.start({ hasFaultProxies: true, ...(find && { installation: await find() }) });
  }, 300_000);
  afterEach(() => publisher.close());
  afterAll(() => cluster.close());

  /** Creates the topic, and returns a function that sends values to it and expects acknowledgements. */
  async function open(topic: string, compression: Compression): Promise<(values: readonly Buffer[]) => Promise<void>> {
    await cluster.createTopic({ name: topic });
    publisher = await KafkaPublisher.open(
      {
        activation: 'QUALIFICATION_ONLY',
        clusterId: cluster.clusterId,
        bootstrapServers: cluster.proxiedClientOptions.bootstrapBrokers as string[],
        securityProfile: 'local-plaintext-v1',
        producer: { compression },
        destinations: [destinationOf(topic, { maximumEnvelopeBytes: LARGE_BYTES })],
      },
      { logger: recordingLogger().logger },
    );
    await until(() => publisher.readiness === 'QUALIFICATION_READY');
    const destination = publisher.destinationNamed('things');
    if (destination === undefined) throw new Error('no destination');
    return async (values) => {
      const records = values.map((value) => ({ key: 'k', value, headers: [], timestampMs: Date.now() }));
      const outcomes = await publisher.sendInOrder(destination, records);
      expect(outcomes.map(({ kind }) => kind)).toEqual(values.map(() => 'ACKNOWLEDGED'));
    };
  }

  /** The codec of the first batch, from the broker's own log file. */
  async function storedCompression(topic: string): Promise<string | undefined> {
    const segment = await readFile(join(cluster.directory, `node-1/${topic}-0/${'0'.repeat(20)}.log`));
    return ['none', 'gzip', 'snappy', 'lz4', 'zstd'][segment.readInt16BE(ATTRIBUTES_AT) & 7];
  }

  it.each(COMPRESSIONS.filter(isCompressionAvailable))(
    'stores each record once when a response is lost, with compression %s [K107]',
    async (compression) => {
      const send = await open(compression, compression);
      const small = Array.from({ length: 50 }, (_, number) => Buffer.from(`{"number":${number},"text":"größe"}`));
      const large = [Buffer.from(randomBytes(LARGE_BYTES / 2).toString('hex')), randomBytes(LARGE_BYTES)];
      const fault = cluster.proxy(1).inject({ kind: 'cutAnswer' });
      await send(small);
      await send(large);
      expect(fault.hits).toBe(1);
      const stored = await readWithJava(cluster, compression);
      expect(stored.map(({ value }) => value?.toString('base64'))).toEqual(
        [...small, ...large].map((value) => value.toString('base64')),
      );
      expect(await storedCompression(compression)).toBe(compression);
    },
  );

  it('gets a batch uncompressed if compression would enlarge it, in the highest common request versions', async () => {
    const send = await open('random', 'gzip');
    await send([randomBytes(1000)]);
    expect(await storedCompression('random')).toBe('none');
    const versionOf = (key: number) => cluster.proxy(1).requests.findLast(({ apiKey }) => apiKey === key)?.apiVersion;
    expect({ produce: versionOf(API_KEYS.produce), initProducerId: versionOf(API_KEYS.initProducerId) }).toEqual(
      versions,
    );
  });
});
