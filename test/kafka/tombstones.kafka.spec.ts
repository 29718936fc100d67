import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { sharedKafka, type SharedKafka } from '../support/kafka-engine.js';
import { waitUntil } from './support/consumer-applications.js';
import { stateShops } from './support/state-shop.js';

const newShop = stateShops();
let kafka: SharedKafka;
beforeAll(async () => void (kafka = await sharedKafka()));
afterAll(() => kafka.close());

it('states and tombstones go from the outbox to a listener, also repeated and followed by a state [L9]', async () => {
  const shop = await newShop({ minimumLagMs: 3_600_000, minimumDeleteRetentionMs: 1000 });
  await shop.createTopic(kafka, { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '3600000' });
  await shop.start(kafka);
  await shop.set(['a', 1], ['b', 1], ['a', null], ['a', null], ['b', null], ['b', 2]);
  const { state } = await shop.consume(kafka);
  await waitUntil(async () => (await shop.column('TABLE effect')).length === 6);
  expect(state).toEqual({ b: 2 });
});
