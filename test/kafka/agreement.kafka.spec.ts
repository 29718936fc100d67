import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { PlatformaticKafkaProtocol } from '../../src/kafka/protocol/index.js';
import type { KafkaPublisherParts } from '../../src/kafka/publisher/index.js';
import type { KafkaDestination, KafkaOptions } from '../../src/kafka/settings/index.js';
import { KafkaCluster, type NewTopic } from '../kafka-cluster/index.js';
import { outboxes } from '../support/outbox-fixture.js';
import { until } from '../support/until.js';
import { destinationOf, kafkaPaths, type KafkaPath } from './support/kafka-path.js';

const CLIENT_ID = 'agreement';

const openPath = kafkaPaths();
const newOutbox = outboxes();
let cluster: KafkaCluster;

beforeAll(async () => {
  cluster = await KafkaCluster.start({ nodes: 3, hasFaultProxies: true });
});
afterEach(() => {
  for (const node of cluster.nodeIds) cluster.proxy(node).heal();
});
afterAll(async () => {
  await cluster.close();
});

interface PathTo extends Omit<NewTopic, 'config'> {
  readonly deps?: KafkaPublisherParts;
  readonly producer?: KafkaOptions['producer'];
  readonly destination?: Partial<KafkaDestination>;
  /** Interval between topic checks. The default is long enough that only the records encounter a fault. */
  readonly checkIntervalMs?: number;
}

/** Creates a topic and a path to it, and delivers one event. */
async function pathTo({
  deps,
  producer,
  destination = {},
  checkIntervalMs = 3_600_000,
  ...topic
}: PathTo): Promise<KafkaPath> {
  await cluster.createTopic({ ...topic, config: { 'min.insync.replicas': '2', 'retention.ms': '604800000' } });
  const kafka: KafkaOptions = {
    clientId: CLIENT_ID,
    clusterId: cluster.clusterId,
    bootstrapServers: cluster.proxiedClientOptions.bootstrapBrokers as string[],
    securityProfile: 'local-plaintext-v1',
    producer: { maxBlockMs: 2000, deliveryTimeoutMs: 30_000, requestTimeoutMs: 4000, ...producer },
    connectTimeoutMs: 1000,
    attestation: { intervalMs: checkIntervalMs, failureThreshold: 1, successThreshold: 1 },
    destinations: [
      destinationOf(topic.name, { minimumReplicationFactor: 2, minimumInSyncReplicas: 2, ...destination }),
    ],
  };
  const path = await openPath({ cluster, outbox: await newOutbox(), kafka, deps });
  await path.deliver({ eventId: 'before' });
  return path;
}

const EVENTS = ['a', 'b', 'c', 'd'] as const;
const events = (envelope?: (eventId: string) => string) =>
  EVENTS.map((eventId) => (envelope === undefined ? { eventId } : { eventId, envelope: envelope(eventId) }));
/** Creates JSON envelopes of the given size. */
const large = (bytes: number) => (eventId: string) => `"${eventId.padEnd(bytes - 2, '.')}"`;

async function expectNothingRecorded(path: KafkaPath): Promise<void> {
  for (const eventId of EVENTS) expect(await path.stateOf(eventId)).not.toBe('DELIVERY_RECORDED');
}

describe('publisher, topic and database agree', () => {
  it('when the leader is killed between append and response: acknowledged and stored once [K1]', async () => {
    const path = await pathTo({ name: 'killed', assignments: [[2, 1, 3]] });
    const held = cluster.proxy(2).inject({ kind: 'holdAnswer' });
    await path.append(...events());
    await until(() => held.hits === 1);
    await cluster.kill(2);
    await path.delivered();
    await cluster.restart(2);
    expect(EVENTS.map((eventId) => path.outcomesOf(eventId))).toEqual(EVENTS.map(() => ['ACKNOWLEDGED']));
    expect(await path.disagreements()).toEqual([]);
  });

  it('when the leader moves to another node: acknowledged and stored once [K3]', async () => {
    const path = await pathTo({ name: 'moved', assignments: [[2, 1]] });
    await cluster.reassign('moved', 0, [3, 1]);
    await path.deliver(...events());
    expect(EVENTS.map((eventId) => path.outcomesOf(eventId))).toEqual(EVENTS.map(() => ['ACKNOWLEDGED']));
    expect(await path.disagreements()).toEqual([]);
  });

  it('when too few replicas are in sync: rejected, then stored once they are back [K5]', async () => {
    const path = await pathTo({
      name: 'alone',
      assignments: [[1, 3]],
      producer: { deliveryTimeoutMs: 1500, requestTimeoutMs: 1000 },
    });
    await cluster.stop(3);
    await until(async () => (await cluster.partitionsOf('alone', 1))[0]?.isr.length === 1);
    await path.append(...events());
    await path.waitForOutcome('REJECTED BROKER_UNAVAILABLE', EVENTS);
    await expectNothingRecorded(path);
    await cluster.restart(3);
    await path.delivered();
    expect(await path.disagreements()).toEqual([]);
  });

  it('when the follower stalls after the append: indeterminate but stored, recorded once it resumes [K7]', async () => {
    const path = await pathTo({
      name: 'waiting',
      assignments: [[1, 3]],
      producer: { deliveryTimeoutMs: 1500, requestTimeoutMs: 1000 },
    });
    cluster.pause(3);
    try {
      await path.append(...events());
      await path.waitForOutcome('INDETERMINATE DEADLINE_EXCEEDED', EVENTS);
      await expectNothingRecorded(path);
    } finally {
      cluster.resume(3);
    }
    await path.delivered();
    expect(await path.disagreements()).toEqual([]);
    // The indeterminate records are in the topic, in addition to their retries.
    expect(await cluster.countRecords('waiting')).toBeGreaterThan(1 + EVENTS.length);
  });

  it('when the leader stalls: indeterminate until a broker responds [K9]', async () => {
    const path = await pathTo({
      name: 'still',
      assignments: [[2, 1, 3]],
      producer: { deliveryTimeoutMs: 1000, requestTimeoutMs: 800 },
    });
    cluster.pause(2);
    try {
      await path.append(...events());
      await path.waitForOutcome('INDETERMINATE DEADLINE_EXCEEDED', EVENTS);
    } finally {
      cluster.resume(2);
    }
    await path.delivered();
    expect(await path.disagreements()).toEqual([]);
  });

  it('when every response is cut off: indeterminate but stored, recorded once a response arrives [K12]', async () => {
    const path = await pathTo({
      name: 'cut',
      assignments: [[1, 2]],
      producer: { deliveryTimeoutMs: 1000, requestTimeoutMs: 800 },
    });
    const cut = cluster.proxy(1).inject({ kind: 'cutAnswer' }, { times: Number.POSITIVE_INFINITY });
    await path.append(...events());
    await path.waitForOutcome('INDETERMINATE DEADLINE_EXCEEDED', EVENTS);
    await expectNothingRecorded(path);
    cut.end();
    await path.delivered();
    expect(await path.disagreements()).toEqual([]);
  });

  it('when the buffer is full: rejected, then stored once it has capacity [K14]', async () => {
    const path = await pathTo({
      name: 'full',
      assignments: [[1, 2]],
      destination: { maximumEnvelopeBytes: 450_000 },
      producer: { maxBlockMs: 1000, maxRequestBytes: 500_000, bufferMaxBytes: 1_048_576 },
    });
    const held = cluster.proxy(1).inject({ kind: 'holdAnswer' }, { times: Number.POSITIVE_INFINITY });
    await path.append(...events(large(400_000)));
    await path.waitForOutcome('REJECTED BUFFER_EXHAUSTED', EVENTS);
    await expectNothingRecorded(path);
    held.end();
    await path.delivered();
    expect(await path.disagreements()).toEqual([]);
  });

  it('when a quota is exceeded: rejected as throttled, then stored once it is lifted [K16]', async () => {
    const path = await pathTo({
      name: 'throttled',
      assignments: [[1, 2]],
      destination: { maximumEnvelopeBytes: 110_000 },
      producer: { deliveryTimeoutMs: 1500, requestTimeoutMs: 1000 },
    });
    await cluster.setQuota('client-id', CLIENT_ID, 'producer_byte_rate', 5000);
    try {
      await path.append(...events(large(100_000)));
      await path.waitForOutcome('REJECTED THROTTLED', EVENTS);
    } finally {
      await cluster.setQuota('client-id', CLIENT_ID, 'producer_byte_rate', null);
    }
    await path.delivered();
    expect(await path.disagreements()).toEqual([]);
  });

  it('when the topic is deleted: rejected, then stored once the topic is recreated [K18]', async () => {
    const path = await pathTo({ name: 'deleted', assignments: [[1, 2]], producer: { deliveryTimeoutMs: 4000 } });
    await cluster.deleteTopic('deleted');
    await path.append(...events());
    await path.waitForOutcome('REJECTED DESTINATION_MISSING', EVENTS);
    await expectNothingRecorded(path);
    await cluster.createTopic({ name: 'deleted', assignments: [[1, 2]], config: { 'min.insync.replicas': '2' } });
    await path.delivered();
    expect(await path.disagreements(['before'])).toEqual([]);
  });

  it('when a topic setting changes: nothing is sent until it is restored [K20]', async () => {
    const path = await pathTo({ name: 'changed', assignments: [[1, 2]], checkIntervalMs: 200 });
    await cluster.alterTopicConfig('changed', { 'cleanup.policy': 'compact' });
    await until(() => path.publisher.readiness === 'ACTIVE_NOT_READY');
    await path.append(...events());
    expect(await path.probe()).toBe('REJECTED TOPIC_POLICY_MISMATCH');
    await expectNothingRecorded(path);
    await cluster.alterTopicConfig('changed', { 'cleanup.policy': 'delete' });
    await path.delivered();
    expect(await path.disagreements()).toEqual([]);
  });

  it('when a record goes to the wrong topic: its row is held and nothing more is sent [K21]', async () => {
    await cluster.createTopic({ name: 'elsewhere', assignments: [[1, 2]] });
    const network = { misroutes: false };
    const openProtocol: KafkaPublisherParts['openProtocol'] = async (options) => {
      const protocol = await PlatformaticKafkaProtocol.open(options);
      const produce = protocol.produce.bind(protocol);
      protocol.produce = (request) => produce(network.misroutes ? { ...request, topic: 'elsewhere' } : request);
      return protocol;
    };
    const path = await pathTo({ name: 'misrouted', assignments: [[1, 2]], deps: { openProtocol } });
    network.misroutes = true;
    await path.append({ eventId: 'astray' });
    await path.waitForOutcome('ACKNOWLEDGED_MISMATCH', ['astray']);
    await path.append(...events());
    expect(await path.probe()).toBe('REJECTED TOPIC_POLICY_MISMATCH');
    expect(await path.disagreements()).toEqual([]);
    expect(await path.stateOf('astray')).toBe('HOLD');
    expect([await cluster.countRecords('misrouted'), await cluster.countRecords('elsewhere')]).toEqual([1, 1]);
    await expectNothingRecorded(path);
  });
});
