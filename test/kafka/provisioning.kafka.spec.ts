import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { KafkaPublisher } from '../../src/kafka/publisher/index.js';
import type { ProvisionedTopic, ProvisioningDocument } from '../../src/kafka/topology/provisioning.document.js';
import { KafkaCluster, kafkaTool } from '../kafka-cluster/index.js';
import { recordingLogger } from '../support/disk-queue.js';
import { provisioningDocument, SignedProvisioning } from '../support/signed-provisioning.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';
import { destinationOf } from './support/kafka-path.js';
import { publicationOf, describeOutcome, QUICK_ATTESTATION } from './support/publisher-fixture.js';

const newDirectory = temporaryDirectories();
const PUBLICATION = publicationOf('e-1', { logicalDestinationId: 'things' });
const TWO_WEEKS_MS = '1209600000';

let cluster: KafkaCluster;
let publisher: KafkaPublisher | undefined;
let log: readonly string[];

beforeAll(async () => {
  cluster = await KafkaCluster.start();
});
afterEach(async () => {
  await publisher?.close();
  publisher = undefined;
});
afterAll(async () => {
  await cluster.close();
});

/**
 * Reads the effective settings from `kafka-configs.sh --describe --all`, which prints lines like `
 * retention.ms=604800000 sensitive=false …`.
 */
async function settingsOf<Name extends string>(
  type: 'topic' | 'broker',
  entity: string,
  names: readonly Name[],
): Promise<Record<Name, string>> {
  const printed = await kafkaTool(cluster, 'org.apache.kafka.tools.ConfigCommand', [
    '--describe',
    '--all',
    `--${type}`,
    entity,
  ]);
  const settings = new Map(
    [...printed.matchAll(/^ {2}(\S+?)=(\S*) /gm)].map(([, name = '', value = '']) => [name, value]),
  );
  return Object.fromEntries(names.map((name) => [name, settings.get(name)])) as Record<Name, string>;
}

/** Builds provisioning evidence from the output of Kafka's own tools, as a deployment pipeline would. */
async function describeCluster(topic: string): Promise<ProvisioningDocument> {
  const printed = await kafkaTool(cluster, 'org.apache.kafka.tools.TopicCommand', ['--describe', '--topic', topic]);
  const [, topicId = '', partitions, replicas] =
    /TopicId: (\S+)\s+PartitionCount: (\d+)\s+ReplicationFactor: (\d+)/.exec(printed) ?? [];
  const settings: ProvisionedTopic['settings'] = await settingsOf('topic', topic, [
    'cleanup.policy',
    'retention.ms',
    'retention.bytes',
    'max.message.bytes',
    'min.insync.replicas',
    'unclean.leader.election.enable',
  ]);
  const brokers: ProvisioningDocument['brokers'] = await settingsOf('broker', '1', [
    'auto.create.topics.enable',
    'unclean.leader.election.enable',
    'replica.lag.time.max.ms',
    'socket.request.max.bytes',
  ]);
  const described = { topic, topicId, partitions: Number(partitions), replicationFactor: Number(replicas), settings };
  return { ...provisioningDocument(Date.now(), [described], cluster.clusterId), brokers };
}

async function open(topic: string, evidence: SignedProvisioning): Promise<KafkaPublisher> {
  const recording = recordingLogger();
  log = recording.log;
  publisher = await KafkaPublisher.open(
    {
      clusterId: cluster.clusterId,
      bootstrapServers: cluster.bootstrapServers,
      securityProfile: 'local-plaintext-v1',
      attestation: QUICK_ATTESTATION,
      destinations: [destinationOf(topic)],
      provisioning: evidence.options,
    },
    { logger: recording.logger },
  );
  return publisher;
}

describe('provisioning evidence for a real Kafka', () => {
  it("matches Kafka's own tools, and stops the publisher after a topic change until it is renewed [K96]", async () => {
    await cluster.createTopic({ name: 'signed' });
    const evidence = new SignedProvisioning(await newDirectory());
    await evidence.write(await describeCluster('signed'));
    const opened = await open('signed', evidence);
    expect(describeOutcome(await opened.publish(PUBLICATION))).toBe('ACKNOWLEDGED signed-0@0');

    await cluster.alterTopicConfig('signed', { 'retention.ms': TWO_WEEKS_MS });
    await until(() => opened.readiness === 'ACTIVE_NOT_READY');
    expect(describeOutcome(await opened.publish(PUBLICATION))).toBe(
      'REJECTED TOPIC_POLICY_MISMATCH at METADATA, STOP_PROVIDER',
    );
    expect(log.at(-1)).toContain(
      `things: PROVISIONING_MISMATCH, expected retention.ms=604800000 as signed, observed ${TWO_WEEKS_MS}`,
    );

    await evidence.write(await describeCluster('signed'));
    await until(() => opened.readiness === 'ACTIVE_READY');
    expect(describeOutcome(await opened.publish(PUBLICATION))).toBe('ACKNOWLEDGED signed-0@1');
  });

  it('fails startup if the topic has since been deleted and recreated [K97]', async () => {
    await cluster.createTopic({ name: 'anew' });
    const evidence = new SignedProvisioning(await newDirectory());
    await evidence.write(await describeCluster('anew'));
    await cluster.deleteTopic('anew');
    await cluster.createTopic({ name: 'anew' });
    await expect(open('anew', evidence)).rejects.toThrow('PROVISIONING_MISMATCH: expected topicId=');
  });
});
