import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { deleteRecords } from '../../src/kafka/admin/index.js';
import { sharedKafka, type SharedKafka } from '../support/kafka-engine.js';
import { waitUntil } from './support/consumer-applications.js';
import { openTransport } from './support/raw-client.js';
import { stateShops } from './support/state-shop.js';

const newShop = stateShops();
let kafka: SharedKafka;
beforeAll(async () => void (kafka = await sharedKafka()));
afterAll(() => kafka.close());

it('republish requeues and audits only the events that the topic lacks [M1]', async () => {
  const shop = await newShop();
  await shop.createTopic(kafka);
  await shop.start(kafka);
  await shop.set(['a', 1], ['a', 2], ['a', 3]);
  await shop.delivered();
  await shop.stop();
  const transport = await openTransport(kafka.bootstrapServers);
  const [leader] = (await transport.metadata([])).brokers.values();
  await deleteRecords(transport, leader!, { topic: shop.topic, partition: 0 }, 2).finally(() => transport.close());

  expect((await shop.republish(kafka, '--cluster-id=other')).notes).toMatch(/belong to cluster .*, not other/);
  expect(await shop.republish(kafka, `--since=${Date.now() + 60_000}`)).toMatchObject({ code: 1, missingEarlier: 2 });
  expect(await shop.republish(kafka, '--dry-run')).toMatchObject({ code: 0, delivered: 3, missing: 2, republished: 0 });
  expect(await shop.republish(kafka)).toMatchObject({ code: 0, missing: 2, republished: 2 });
  expect(await shop.republish(kafka)).toMatchObject({ code: 0, missing: 0 });
  expect(await shop.column('SELECT event_id FROM outbox_disposition_audit ORDER BY 1')).toEqual(['e1', 'e2']);
  await shop.start(kafka);
  const { received } = await shop.consume(kafka);
  await waitUntil(() => received.length === 3);
  expect(received.map(({ context }) => context.id)).toEqual(['e3', 'e1', 'e2']);
});
