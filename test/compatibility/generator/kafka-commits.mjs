/* Saves what the release's Kafka consumer commits while a record waits for its next attempt. */
import { importDist, importFile, openKafka, range, require, startApplication, until, writeJson } from './release.mjs';

export async function writeKafkaCommits() {
  const { MessageListener } = await importDist('consumer/index.js');
  const { KafkaConsumerModule } = await importDist('kafka-consumer/index.js');
  const { createTopic } = await importDist('kafka/admin/index.js');
  const { GroupCoordinator } = await importDist('kafka/group/index.js');
  const { Producer, stringSerializers } = await importFile(require.resolve('@platformatic/kafka'));
  const topic = `fixture${process.pid}`;
  const bootstrapServers = [process.env.KAFKA_SERVER];
  const transport = await openKafka();
  for (const name of [topic, `${topic}.dlt`])
    await createTopic(transport, { topic: name, partitions: 1, replicationFactor: 1, configs: {} });
  const records = range(4).map((n) => ({ timestampMs: Date.now(), value: JSON.stringify({ n }) }));
  const producer = new Producer({
    clientId: 'fixtures',
    bootstrapBrokers: bootstrapServers,
    serializers: stringSerializers,
  });
  await producer.send({
    messages: records.map(({ timestampMs, value }) => ({ topic, value, timestamp: BigInt(timestampMs) })),
  });
  await producer.close();

  let failures = 0;
  class Listeners {
    onRecord({ n }) {
      if (n === 2) throw new Error(`failure ${(failures += 1)}`);
    }
  }
  const { prototype } = Listeners;
  MessageListener(topic)(prototype, 'onRecord', Object.getOwnPropertyDescriptor(prototype, 'onRecord'));
  const retry = { maxAttempts: 10, backoff: { initialMs: 1000, maxMs: 2000 } };
  const subscriptions = [
    { id: 'billing', groupId: topic, topic, deadLetterTopic: `${topic}.dlt`, startAt: 'EARLIEST', retry },
  ];
  const app = await startApplication(
    [KafkaConsumerModule.forRoot({ bootstrapServers, securityProfile: 'local-plaintext-v1', subscriptions })],
    [Listeners],
  );

  // A kill leaves the group's last commit as it is.
  const group = new GroupCoordinator(transport, topic);
  let commit;
  await until(() => failures === 2);
  await until(async () => ([commit] = await group.committed())[0].metadata.includes('failure 2'));
  await app.close();
  await transport.close();
  const [, clusterId, topicId] = commit.metadata.split(' ');
  writeJson('kafka-commits.json', { clusterId, topicId, records, commit: { ...commit, topic: undefined } });
}
