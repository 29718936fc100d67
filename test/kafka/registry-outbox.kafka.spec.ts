import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { SchemaRegistryServer } from '../kafka-cluster/schema-registry.js';
import { sharedKafka, type SharedKafka } from '../support/kafka-engine.js';
import { waitUntil } from './support/consumer-applications.js';
import { stateShops } from './support/state-shop.js';

const newShop = stateShops();
let kafka: SharedKafka;
let server: SchemaRegistryServer;
beforeAll(async () => void (kafka = await sharedKafka()));
// The first run downloads the registry.
beforeAll(async () => void (server = await SchemaRegistryServer.start()), 600_000);
afterAll(() => Promise.all([server.close(), kafka.close()]));

it('appends and publishes Avro states and a tombstone while the registry is down [S13]', async () => {
  const shop = await newShop({ minimumLagMs: 3_600_000, minimumDeleteRetentionMs: 1000 }, { url: server.url });
  await shop.createTopic(kafka, { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '3600000' });
  await shop.start(kafka);
  await server.whileFrozen(async () => {
    await shop.set(['a', 1], ['b', 2], ['a', null]);
    await shop.delivered();
  });
  const { state, received } = await shop.consume(kafka);
  await waitUntil(async () => (await shop.column('TABLE effect')).length === 3);
  expect(state).toEqual({ b: 2 });
  const { rows } = await shop.pool.query(`
    SELECT event_id AS "eventId", envelope_version AS "envelopeVersion", envelope_sha256 AS "envelopeSha256"
    FROM outbox_event ORDER BY 1`);
  expect(rows.map(({ envelopeVersion }) => envelopeVersion)).toEqual([2, 2, 1]);
  expect(received.map(({ content }) => content)).toEqual(
    expect.arrayContaining(rows.map((row) => expect.objectContaining(row))),
  );
});
