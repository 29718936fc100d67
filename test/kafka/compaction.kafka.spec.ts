import { readFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { KafkaReader } from '../../src/kafka/fetch/index.js';
import { KafkaCluster } from '../kafka-cluster/index.js';
import { waitUntil } from './support/consumer-applications.js';
import { openTransport } from './support/raw-client.js';
import { stateShops } from './support/state-shop.js';

const newShop = stateShops();
let cluster: KafkaCluster;
beforeAll(async () => void (cluster = await KafkaCluster.start({ overrides: { 'log.cleaner.backoff.ms': '100' } })));
afterAll(() => cluster.close());

it("a new reader rebuilds the database's state after the cleaner, and republish revives nothing [L10]", async () => {
  const shop = await newShop({ minimumLagMs: 0, minimumDeleteRetentionMs: 1000 });
  await shop.createTopic(cluster, {
    'cleanup.policy': 'compact',
    'segment.ms': '100',
    'min.cleanable.dirty.ratio': '0',
  });
  await shop.start(cluster);
  await shop.set(['a', 1], ['b', 1], ['c', 1], ['a', 2], ['b', null], ['b', null], ['c', null], ['c', 3]);
  await shop.delivered();
  const transport = await openTransport(cluster.bootstrapServers);
  const reader = new KafkaReader(transport);
  await waitUntil(async () => {
    // The cleaner leaves the active segment alone, and only a write starts a new one.
    await shop.set(['filler', 1]);
    const { records } = await reader.fetch({ topic: shop.topic, partition: 0, offset: 0 }, { wait: false });
    return records.filter(({ offset }) => offset < 8).length === 3;
  }).finally(() => transport.close());
  await shop.set(['filler', 2]);
  await shop.delivered();

  const { state } = await shop.consume(cluster);
  await waitUntil(() => state['filler'] === 2);
  expect(state).toEqual(await shop.state());
  expect(await shop.column(`SELECT id FROM effect WHERE id ~ '^e[1-8]$' ORDER BY 1`)).toEqual(['e4', 'e6', 'e8']);
  expect(await shop.republish(cluster)).toMatchObject({ code: 0, missing: 0 });
});

it("the guide's minimums are checked at startup and while running [L11]", async () => {
  const guide = await readFile(new URL('../../docs/guides/compaction.md', import.meta.url), 'utf8');
  const shop = await newShop(JSON.parse(/^```json\n(.*?)^```/ms.exec(guide)?.[1] ?? '').compaction);
  await shop.createTopic(cluster, { 'cleanup.policy': 'compact,delete' });
  await expect(shop.start(cluster)).rejects.toThrow(/CLEANUP_POLICY.*COMPACTION_LAG.*DELETE_RETENTION/s);
  const settings = [...guide.matchAll(/--config ([\w.]+)=(\S+)/g)].map(([, name, value]) => [name, value]);
  await cluster.alterTopicConfig(shop.topic, Object.fromEntries(settings));
  await waitUntil(() => shop.start(cluster).then(() => true));
  await cluster.alterTopicConfig(shop.topic, { 'delete.retention.ms': '1' });
  await waitUntil(() => shop.publisher().readiness === 'ACTIVE_NOT_READY');
});
