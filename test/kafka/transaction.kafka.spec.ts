import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { createTopic } from '../../src/kafka/admin/index.js';
import { KafkaReader, type FetchedRecord } from '../../src/kafka/fetch/index.js';
import { GroupCoordinator } from '../../src/kafka/group/index.js';
import type { KafkaTransport } from '../../src/kafka/protocol/index.js';
import { newNamespace, sharedKafka, type SharedKafka } from '../support/kafka-engine.js';
import { consumerApplications, waitUntil } from './support/consumer-applications.js';
import { emitPrice, inputs, numbers, pricing, sequencesOf, TRANSACTION } from './support/pricing.js';
import { openTransport, writeRecords } from './support/raw-client.js';

const start = consumerApplications();
let kafka: SharedKafka;
let transport: KafkaTransport;

beforeAll(async () => {
  kafka = await sharedKafka();
  transport = await openTransport(kafka.bootstrapServers);
});
afterAll(async () => {
  await transport.close();
  await kafka.close();
});

it('commits the events of successful calls with the offset, as records like those of the outbox [X1]', async () => {
  const id = newNamespace();
  const [topic, output] = [`${id}.in`, `${id}.out`];
  const reader = new KafkaReader(transport);
  for (const name of [topic, output]) {
    await createTopic(transport, { topic: name, partitions: 1, replicationFactor: 1, configs: {} });
    await waitUntil(async () => (await reader.offsetOf({ topic: name, partition: 0 }, 'latest').catch(() => -1)) === 0);
  }
  await writeRecords(transport, topic, inputs(25));
  const eventIds = new Map<number, string>();
  const subscription = { id, topic, transaction: TRANSACTION, maxUncommitted: 10, retry: { initialDelayMs: 1 } };
  await start(
    { bootstrapServers: kafka.bootstrapServers, securityProfile: 'local-plaintext-v1', subscriptions: [subscription] },
    pricing(output, (number, context) => {
      eventIds.set(number, emitPrice(number, context));
      if (number === 13 && context.attempt === 1) throw new Error('not yet');
    }),
  );
  const group = new GroupCoordinator(transport, id);
  await waitUntil(async () => (await group.committed().catch(() => []))[0]?.offset === 25);
  let records: readonly FetchedRecord[] = [];
  await waitUntil(async () => {
    ({ records } = await reader.fetch({ topic: output, partition: 0, offset: 0 }));
    return records.length >= 25;
  });
  expect(sequencesOf(records)).toEqual({ p0: numbers(25) });
  expect(records.map(({ headers }) => headers.join(' '))).toEqual(
    [...eventIds.values()].map((eventId) => `id,${eventId} contract-id,order.placed payload-version,1`),
  );
});
