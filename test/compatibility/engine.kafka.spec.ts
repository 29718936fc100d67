import { afterAll, describe } from '@jest/globals';
import { createTopic, deleteRecords } from '../../src/kafka/admin/index.js';
import { KafkaReader } from '../../src/kafka/fetch/index.js';
import type { CommittedOffset } from '../../src/kafka/group/index.js';
import type { KafkaTransport } from '../../src/kafka/protocol/index.js';
import { KafkaCluster } from '../kafka-cluster/index.js';
import { GroupAdmin } from '../kafka/support/group-admin.js';
import { openTransport, writeRecords } from '../kafka/support/raw-client.js';
import { kafkaOptionsOf, newNamespace } from '../support/kafka-engine.js';
import { until } from '../support/until.js';
import { KAFKA_RELEASES, readFixture, succeeds } from './fixture.js';
import { itContinuesTheKilledBroker } from './killed-broker.js';

interface StoredTopic {
  readonly topicId: string;
  readonly firstOffset: number;
  readonly records: { timestampMs: number; key: string | null; value: string; headers: [string, string][] }[];
}

/** Topics and groups are named without their namespace. */
interface StoredNamespace {
  readonly topics: Record<string, StoredTopic>;
  readonly groups: Record<string, CommittedOffset[]>;
}

const CONFIGS = { 'retention.ms': '-1', 'retention.bytes': '-1' };

/** Writes the records at their offsets, and the commits. Kafka chooses topic ids, so only those differ in the bytes. */
async function restore(transport: KafkaTransport, namespace: string, commit: string): Promise<void> {
  const { topics, groups } = readFixture<StoredNamespace>(`${commit}/kafka-records.json`);
  const reader = new KafkaReader(transport);
  const newIds = new Map<string, string>();
  for (const [suffix, { topicId }] of Object.entries(topics)) {
    const topic = namespace + suffix;
    await createTopic(transport, { topic, partitions: 1, replicationFactor: 1, configs: CONFIGS });
    await until(() => succeeds(reader.offsetOf({ topic, partition: 0 }, 'latest')));
    newIds.set(topicId, (await reader.leaders.leaderOf({ topic, partition: 0 })).topicId);
  }
  const withNewIds = (value: string) => [...newIds].reduce((text, [old, id]) => text.replace(old, id), value);
  for (const [suffix, { firstOffset, records }] of Object.entries(topics)) {
    const topic = namespace + suffix;
    const trimmed = Array.from({ length: firstOffset }, () => 'trimmed');
    const kept = records.map(({ timestampMs, key, value, headers }) => ({
      timestampMs,
      key: key === null ? null : Buffer.from(key),
      value: Buffer.from(withNewIds(value)),
      headers: headers.map(([name, text]) => [name, Buffer.from(text)] as const),
    }));
    await writeRecords(transport, topic, [...trimmed, ...kept]);
    const target = { topic, partition: 0 };
    await deleteRecords(transport, await reader.leaders.leaderOf(target), target, firstOffset);
  }
  for (const [suffix, commits] of Object.entries(groups)) {
    const coordinator = new GroupAdmin(transport, namespace + suffix);
    // A new cluster creates its offsets topic on the first request.
    await until(() => succeeds(coordinator.committed()));
    await coordinator.commitWhileEmpty(commits.map((each) => ({ ...each, topic: namespace + each.topic })));
  }
}

/** Undefined if the lane has started a cluster for all specs. */
let cluster: KafkaCluster | undefined;
afterAll(() => cluster?.close());

describe.each(KAFKA_RELEASES)('a Kafka namespace that release %s left after kill -9', (commit) => {
  itContinuesTheKilledBroker(`${commit}/kafka-engine.json`, async () => {
    const shared = process.env['MMMQ_TEST_KAFKA_SERVER'];
    if (shared === undefined) cluster ??= await KafkaCluster.start();
    const servers = cluster?.bootstrapServers ?? [shared as string];
    const namespace = newNamespace();
    const transport = await openTransport(servers);
    try {
      await restore(transport, namespace, commit);
    } finally {
      await transport.close();
    }
    return { engine: 'kafka', kafka: kafkaOptionsOf(servers, { namespace }) };
  });
});
