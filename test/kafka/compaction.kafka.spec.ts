import { readFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { deleteRecords } from '../../src/kafka/admin/index.js';
import { KafkaReader } from '../../src/kafka/fetch/index.js';
import { KafkaCluster } from '../kafka-cluster/index.js';
import { waitUntil } from './support/consumer-applications.js';
import { openTransport } from './support/raw-client.js';
import { stateShops } from './support/state-shop.js';

const newShop = stateShops();
let cluster: KafkaCluster;
beforeAll(async () => void (cluster = await KafkaCluster.start({ overrides: { 'log.cleaner.backoff.ms': '100' } })));
afterAll(() => cluster.close());

type Shop = Awaited<ReturnType<typeof newShop>>;

const COMPACTION = { minimumLagMs: 0, minimumDeleteRetentionMs: 1000 };
const EAGER_CLEANER = { 'cleanup.policy': 'compact', 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0' };

async function startShop(): Promise<Shop> {
  const shop = await newShop(COMPACTION);
  await shop.createTopic(cluster, EAGER_CLEANER);
  await shop.start(cluster);
  return shop;
}

/** Waits until the cleaner has left `count` of the records before the offset `end`. */
async function untilCleaned(shop: Shop, end: number, count: number): Promise<void> {
  await shop.delivered();
  const transport = await openTransport(cluster.bootstrapServers);
  const reader = new KafkaReader(transport);
  await waitUntil(async () => {
    // The cleaner leaves the active segment alone, and only a write starts a new one.
    await shop.set(['filler', 1]);
    const { records } = await reader.fetch({ topic: shop.topic, partition: 0, offset: 0 }, { wait: false });
    // A fetch ends with its segment, so a short one proves nothing.
    return records.findIndex(({ offset }) => offset >= end) === count;
  }).finally(() => transport.close());
  await shop.set(['filler', 2]);
  await shop.delivered();
}

it("a new reader rebuilds the database's state after the cleaner, and republish revives nothing [L10]", async () => {
  const shop = await startShop();
  await shop.set(['a', 1], ['b', 1], ['c', 1], ['a', 2], ['b', null], ['b', null], ['c', null], ['c', 3]);
  await untilCleaned(shop, 8, 3);

  const { state } = await shop.consume(cluster);
  await waitUntil(() => state['filler'] === 2);
  expect(state).toEqual(await shop.state());
  expect(await shop.column(`SELECT id FROM effect WHERE id ~ '^e[1-8]$' ORDER BY 1`)).toEqual(['e4', 'e6', 'e8']);
  expect(await shop.republish(cluster)).toMatchObject({ code: 0, missing: 0 });
});

it('republish revives nothing that a new revision of the binding has replaced or deleted [L12]', async () => {
  const shop = await startShop();
  await shop.set(['a', 1], ['b', 1]);
  await shop.delivered();
  shop.rebind({ bindingRevision: 'r2' });
  await shop.start(cluster);
  await shop.set(['a', 2], ['b', null]);
  await untilCleaned(shop, 4, 2);
  await shop.stop();
  expect(await shop.republish(cluster)).toMatchObject({ code: 0, missing: 0, republished: 0 });
});

it('republish restores a last state unless a later one may go to the same topic [L13]', async () => {
  const shop = await startShop();
  await shop.set(['moved', 1], ['moving', 1], ['waiting', 1]);
  await shop.delivered();
  shop.rebind({ bindingRevision: 'r2', topic: `${shop.topic}.new` });
  await shop.createTopic(cluster, EAGER_CLEANER);
  await shop.start(cluster);
  await shop.set(['moved', 2]);
  await shop.delivered();
  await shop.start(cluster, {}, { relay: false, operator: undefined });
  await shop.set(['moving', 2]);
  shop.rebind({ bindingRevision: 'r3', topic: shop.topic });
  await shop.start(cluster, {}, { relay: false, operator: undefined });
  await shop.set(['waiting', null]);
  // Kafka truncates a topic only if its policy includes `delete`.
  await cluster.alterTopicConfig(shop.topic, { 'cleanup.policy': 'compact,delete' });
  const transport = await openTransport(cluster.bootstrapServers);
  const [leader] = (await transport.metadata([])).brokers.values();
  await waitUntil(() =>
    deleteRecords(transport, leader!, { topic: shop.topic, partition: 0 }, 3).then(() => true),
  ).finally(() => transport.close());

  expect(await shop.republish(cluster)).toMatchObject({ code: 0, missing: 2, republished: 2 });
  expect(await shop.column('SELECT event_id FROM outbox_disposition_audit ORDER BY 1')).toEqual(['e1', 'e2']);
});

it('startup names the option that the destination of a compacted topic lacks', async () => {
  const shop = await newShop(COMPACTION);
  await shop.createTopic(cluster, EAGER_CLEANER);
  await expect(shop.start(cluster, { compaction: undefined })).rejects.toThrow(
    /the destination has no compaction.*copy .* to the destination in KafkaModule/,
  );
});

it("the guide's minimums are checked at startup and while running [L11]", async () => {
  const guide = await readFile(new URL('../../docs/kafka/compaction.md', import.meta.url), 'utf8');
  const shop = await newShop(JSON.parse(/^```json\n(.*?)^```/ms.exec(guide)?.[1] ?? '').compaction);
  await shop.createTopic(cluster, { 'cleanup.policy': 'compact,delete' });
  await expect(shop.start(cluster)).rejects.toThrow(/CLEANUP_POLICY.*COMPACTION_LAG.*DELETE_RETENTION/s);
  const settings = [...guide.matchAll(/--config ([\w.]+)=(\S+)/g)].map(([, name, value]) => [name, value]);
  await cluster.alterTopicConfig(shop.topic, Object.fromEntries(settings));
  await waitUntil(() => shop.start(cluster).then(() => true));
  await cluster.alterTopicConfig(shop.topic, { 'delete.retention.ms': '1' });
  await waitUntil(() => shop.publisher().readiness === 'ACTIVE_NOT_READY');
});
