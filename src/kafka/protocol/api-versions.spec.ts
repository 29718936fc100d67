import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { describe, expect, it } from '@jest/globals';
import { Writer } from '@platformatic/kafka';
import { ATTESTATION_TIMEOUT_MS, OPTIONS } from '../../../test/kafka/support/publisher-fixture.js';
import { recordingLogger } from '../../../test/support/disk-queue.js';
import { withoutTimeout } from '../../../test/support/manual-timeout.js';
import { KafkaPublisher } from '../publisher/index.js';
import { negotiate, type BrokerApis } from './api-versions.js';

type Ranges = Readonly<Record<number, readonly [min: number, max: number] | undefined>>;

/** Produce, Metadata, InitProducerId, DescribeAcls and DescribeConfigs, as the real brokers report them. */
const KAFKA_3_2: Ranges = { 0: [0, 9], 3: [0, 12], 22: [0, 4], 29: [0, 2], 32: [0, 4] };
const KAFKA_3_3: Ranges = { ...KAFKA_3_2, 29: [0, 3] };

function apisOf(ranges: Ranges): BrokerApis {
  return new Map(
    Object.entries(ranges).flatMap(([key, range]) => (range ? [[Number(key), { min: range[0], max: range[1] }]] : [])),
  );
}

describe('negotiate', () => {
  it.each<[string, Ranges, number, number]>([
    ['Kafka 3.3', KAFKA_3_3, 9, 4],
    ['a broker in between', { ...KAFKA_3_3, 0: [0, 10] }, 10, 4],
    ['a newer broker', { ...KAFKA_3_3, 0: [3, 13], 3: [0, 13], 22: [0, 6] }, 11, 5],
    ['a service without ACL requests', { ...KAFKA_3_3, 29: undefined }, 9, 4],
  ])('chooses the highest common versions for %s', (_what, ranges, produce, initProducerId) => {
    expect(negotiate(apisOf(ranges))).toEqual({ produce, initProducerId });
  });

  it.each<[Ranges, string]>([
    [KAFKA_3_2, 'a broker older than 3.3'],
    [{ ...KAFKA_3_3, 0: [0, 7] }, 'a broker with Produce v0 to v7, where mmmq needs v9 to v11'],
    [{ ...KAFKA_3_3, 3: [13, 15] }, 'a broker with Metadata v13 to v15, where mmmq needs v12'],
    [{ ...KAFKA_3_3, 22: undefined }, 'a broker without InitProducerId requests'],
    [{ ...KAFKA_3_3, 32: [0, 2] }, 'a broker with DescribeConfigs v0 to v2, where mmmq needs v4'],
  ])('refuses a broker and says why: %#', (ranges, message) => {
    expect(() => negotiate(apisOf(ranges))).toThrow(
      expect.objectContaining({ failure: 'UNSUPPORTED_BROKER', wasWritten: false, message }),
    );
  });
});

it('fails startup with a broker that answers like Kafka 3.2 [K108]', async () => {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.once('data', (request: Buffer) => {
      const apis = apisOf(KAFKA_3_2);
      const response = Writer.create().appendInt32(request.readInt32BE(8)).appendInt16(0).appendInt32(apis.size);
      for (const [key, { min, max }] of apis) response.appendInt16(key).appendInt16(min).appendInt16(max);
      socket.write(response.prependLength().buffer);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const bootstrapServers = [`127.0.0.1:${(server.address() as AddressInfo).port}`];
  const options = { ...OPTIONS, bootstrapServers, producer: { maxBlockMs: 60_000 }, connectTimeoutMs: 60_000 };
  try {
    const open = (): Promise<unknown> => KafkaPublisher.open(options, { logger: recordingLogger().logger });
    await expect(withoutTimeout(ATTESTATION_TIMEOUT_MS, open)).rejects.toThrow(
      'BROKER_VERSION: expected Kafka 3.3 or later, observed a broker older than 3.3',
    );
  } finally {
    server.close();
  }
});
