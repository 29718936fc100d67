import { afterEach, describe, expect, it } from '@jest/globals';
import { DescribedTopics, describedTopic } from '../../../test/support/described-topics.js';
import { ManualClock } from '../../../test/support/manual-clock.js';
import { until } from '../../../test/support/until.js';
import { KafkaRequestError, KafkaRequestFailure } from '../protocol/index.js';
import { kafkaSettings, type KafkaDestination, type KafkaSettings } from '../settings/index.js';
import {
  attestDestinations,
  KafkaTopologyError,
  TopologyWatcher,
  type TopologyChange,
  type TopicVerdict,
} from './index.js';

const ORDERS: KafkaDestination = {
  logicalDestinationId: 'orders',
  bindingRevision: 'r1',
  topic: 'order.events',
  maximumEnvelopeBytes: 10_000,
  partitions: 2,
};

const settings = (...destinations: KafkaDestination[]): KafkaSettings =>
  kafkaSettings(
    {
      clusterId: 'cluster-1',
      bootstrapServers: ['127.0.0.1:9092'],
      securityProfile: 'local-plaintext-v1',
      destinations: destinations.length === 0 ? [ORDERS] : destinations,
      attestation: { intervalMs: 30_000, failureThreshold: 3, successThreshold: 2 },
    },
    {},
  );

const failure = (kind: KafkaRequestFailure, errorCode?: number): KafkaRequestError =>
  new KafkaRequestError('no', kind, false, errorCode);

/** Formats a result, for example `REFUSED PARTITIONS: 2, 3`. */
const format = (verdict: TopicVerdict): string =>
  verdict.kind === 'ATTESTED'
    ? 'ATTESTED'
    : `${verdict.kind} ` +
      `${verdict.drifts.map(({ rule, expected, observed }) => `${rule}: ${expected}, ${observed}`).join('; ')}`;

async function attested(topics: DescribedTopics, ...destinations: KafkaDestination[]): Promise<string> {
  const [found] = await attestDestinations(topics.protocol, settings(...destinations));
  return found === undefined ? 'nothing' : format(found.verdict);
}

describe('attestDestinations', () => {
  const topic = (more: Parameters<typeof describedTopic>[1] = {}) =>
    new DescribedTopics(describedTopic('order.events', more));
  const leaderless = describedTopic('order.events').partitions.map((partition) => ({
    ...partition,
    leaderId: partition.partition === 1 ? -1 : 1,
  }));

  it.each<[string, DescribedTopics, string]>([
    ['a matching topic', topic(), 'ATTESTED'],
    [
      'a topic that exceeds the requirements',
      topic({ replicas: 5, config: { minInSyncReplicas: 3, retentionMs: -1, maxMessageBytes: 9_000_000 } }),
      'ATTESTED',
    ],
    ['another cluster', Object.assign(topic(), { clusterId: 'cluster-2' }), 'REFUSED CLUSTER_ID: cluster-1, cluster-2'],
    ['a topic absent from the metadata', new DescribedTopics(), 'REFUSED TOPIC_MISSING: an existing topic, error 3'],
    ['a missing topic', topic({ errorCode: 3, partitions: [] }), 'REFUSED TOPIC_MISSING: an existing topic, error 3'],
    [
      'a missing Describe permission',
      topic({ errorCode: 29 }),
      'REFUSED AUTHORIZATION: Describe permission on the topic, error 29',
    ],
    ['a topic that was just created', topic({ errorCode: 5 }), 'TRANSIENT LEADER: topic metadata, error 5'],
    ['a broker that is starting', topic({ errorCode: 14 }), 'TRANSIENT UNREACHABLE: topic metadata, error 14'],
    ['a topic with no known partitions yet', topic({ partitions: [] }), 'TRANSIENT PARTITIONS: 2, 0'],
    [
      'a different partition count',
      topic({ partitions: describedTopic('x').partitions.slice(0, 1) }),
      'REFUSED PARTITIONS: 2, 1',
    ],
    ['fewer replicas', topic({ replicas: 2 }), 'REFUSED REPLICATION_FACTOR: at least 3, 2'],
    [
      'a lower in-sync minimum',
      topic({ config: { minInSyncReplicas: 1 } }),
      'REFUSED MIN_IN_SYNC_REPLICAS: at least 2, 1',
    ],
    [
      'an in-sync minimum that can never be met',
      topic({ config: { minInSyncReplicas: 4 } }),
      'REFUSED MIN_IN_SYNC_REPLICAS: at most the replication factor (3), 4; IN_SYNC: at least 4, 3',
    ],
    ['compaction', topic({ config: { cleanupPolicy: 'compact' } }), 'REFUSED CLEANUP_POLICY: delete, compact'],
    [
      'compaction combined with deletion',
      topic({ config: { cleanupPolicy: 'compact,delete' } }),
      'REFUSED CLEANUP_POLICY: delete, compact,delete',
    ],
    [
      'a shorter retention',
      topic({ config: { retentionMs: 604_799_999 } }),
      'REFUSED RETENTION: at least 604800000 ms, 604799999',
    ],
    ['a retention size limit', topic({ config: { retentionBytes: 1000 } }), 'REFUSED RETENTION_BYTES: -1, 1000'],
    [
      'a lower max.message.bytes',
      topic({ config: { maxMessageBytes: 131_071 } }),
      'REFUSED MAX_MESSAGE_BYTES: at least 131072, 131071',
    ],
    [
      'unclean elections',
      topic({ config: { isUncleanLeaderElectionEnabled: true } }),
      'REFUSED UNCLEAN_LEADER_ELECTION: false, true',
    ],
    [
      'a partition without a leader',
      topic({ partitions: leaderless }),
      'TRANSIENT LEADER: a leader for each partition, none for 1',
    ],
    ['too few replicas in sync', topic({ inSync: 1 }), 'TRANSIENT IN_SYNC: at least 2, 1'],
    [
      'a permanent problem together with a transient one',
      topic({ inSync: 1, config: { retentionMs: 1000 } }),
      'REFUSED RETENTION: at least 604800000 ms, 1000; IN_SYNC: at least 2, 1',
    ],
  ])('classifies %s [K82]', async (_name, topics, expected) => {
    expect(await attested(topics)).toBe(expected);
  });

  it('accepts a retention size limit of at least minimumRetentionBytes', async () => {
    const orders = { ...ORDERS, minimumRetentionBytes: 1_000_000 };
    expect(await attested(topic(), orders)).toBe('ATTESTED');
    expect(await attested(topic({ config: { retentionBytes: 1_000_000 } }), orders)).toBe('ATTESTED');
    expect(await attested(topic({ config: { retentionBytes: 999_999 } }), orders)).toBe(
      'REFUSED RETENTION_BYTES: -1 or at least 1000000, 999999',
    );
  });

  it('requires each topic to fit only its own batches [K83]', async () => {
    const bills = { ...ORDERS, logicalDestinationId: 'bills', topic: 'bill.events', maximumEnvelopeBytes: 1_000_000 };
    const larger = { ...ORDERS, bindingRevision: 'r2', maximumEnvelopeBytes: 500_000 };
    const withLimit = (maxMessageBytes: number): DescribedTopics =>
      new DescribedTopics(
        describedTopic('order.events', { config: { maxMessageBytes } }),
        describedTopic('bill.events'),
      );
    expect(await attested(withLimit(131_072), ORDERS, bills)).toBe('ATTESTED');
    expect(await attested(withLimit(131_072), ORDERS, bills, larger)).toBe(
      'REFUSED MAX_MESSAGE_BYTES: at least 504608, 131072',
    );
  });

  it.each<[string, Error, string]>([
    ['no broker', failure('UNREACHABLE'), 'TRANSIENT UNREACHABLE'],
    ['a lost connection', failure('CONNECTION_LOST'), 'TRANSIENT UNREACHABLE'],
    ['a request timeout', failure('REQUEST_TIMED_OUT'), 'TRANSIENT UNREACHABLE'],
    ['an invalid response', failure('INVALID_ANSWER'), 'TRANSIENT UNREACHABLE'],
    ['closed connections', failure('CLOSED'), 'TRANSIENT UNREACHABLE'],
    ['a client bug', new TypeError('x is not a function'), 'TRANSIENT UNREACHABLE'],
    ['a broker that is loading', failure('BROKER_ERROR', 14), 'TRANSIENT UNREACHABLE'],
    ['an invalid certificate', failure('TLS_FAILED'), 'REFUSED TLS'],
    ['a wrong password', failure('AUTHENTICATION_FAILED'), 'REFUSED AUTHENTICATION'],
    ['a wrong password, by error code', failure('BROKER_ERROR', 58), 'REFUSED AUTHENTICATION'],
    ['a missing topic permission', failure('BROKER_ERROR', 29), 'REFUSED AUTHORIZATION'],
    ['a missing cluster permission', failure('BROKER_ERROR', 31), 'REFUSED AUTHORIZATION'],
  ])('distinguishes permanent failures from outages: %s', async (_name, error, expected) => {
    expect(await attested(Object.assign(topic(), { metadataError: error }))).toContain(`${expected}: `);
    expect(await attested(Object.assign(topic(), { configError: error }))).toContain(`${expected}: `);
  });
});

describe('TopologyWatcher', () => {
  const opened: TopologyWatcher[] = [];
  afterEach(() => {
    for (const watcher of opened.splice(0)) watcher.close();
  });

  function watch(topics: DescribedTopics, ...destinations: KafkaDestination[]) {
    const clock = new ManualClock();
    const changes: TopologyChange[] = [];
    const watcher = new TopologyWatcher({
      protocol: () => topics.protocol,
      settings: settings(...destinations),
      clock,
      onChange: (change) => changes.push(change),
    });
    opened.push(watcher);
    const check = async (): Promise<void> => {
      await until(() => clock.waiting === 1);
      const before = clock.asked.length;
      clock.advance(clock.asked.at(-1) ?? 0);
      await until(() => clock.asked.length > before);
    };
    return { watcher, clock, changes, check };
  }
  const orders = (more: Parameters<typeof describedTopic>[1] = {}) => describedTopic('order.events', more);
  const unreachable = failure('UNREACHABLE');

  it('fails to start on a permanent problem and lists every violated rule', async () => {
    const topics = new DescribedTopics(orders({ replicas: 1, config: { cleanupPolicy: 'compact' } }));
    const { watcher, clock } = watch(topics);
    const error = await watcher.start().catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(KafkaTopologyError);
    expect((error as KafkaTopologyError).code).toBe('MMMQ_KAFKA_TOPOLOGY');
    expect((error as KafkaTopologyError).message).toContain(
      '\n  orders (r1), topic order.events: REPLICATION_FACTOR: expected at least 3, observed 1\n  orders (r1), ' +
        'topic order.events: MIN_IN_SYNC_REPLICAS: expected at most the replication factor (1), observed 2\n',
    );
    expect(clock.waiting).toBe(0);
  });

  it('starts not ready without a broker, backs off, and is ready after two good checks', async () => {
    const topics = Object.assign(new DescribedTopics(orders()), { metadataError: unreachable as Error | undefined });
    const { watcher, clock, check } = watch(topics);
    await watcher.start();
    expect(watcher.isReady).toBe(false);
    for (let times = 0; times < 8; times += 1) await check();
    expect(clock.asked[0]).toBeGreaterThanOrEqual(1000);
    expect(clock.asked[3]).toBeGreaterThanOrEqual(8000);
    expect(Math.max(...clock.asked)).toBeLessThanOrEqual(33_000);
    topics.metadataError = undefined;
    await check();
    expect(watcher.isReady).toBe(false);
    await check();
    expect(watcher.isReady).toBe(true);
  });

  it('keeps running if a required topic proves wrong after startup, and recovers once fixed', async () => {
    const topics = Object.assign(new DescribedTopics(orders({ replicas: 1 })), {
      metadataError: unreachable as Error | undefined,
    });
    const { watcher, changes, check } = watch(topics);
    await watcher.start();
    topics.metadataError = undefined;
    await check();
    expect(changes.at(-1)).toMatchObject({ isReady: false, unattested: [{ verdict: { kind: 'REFUSED' } }] });
    topics.topics = [orders()];
    await check();
    await check();
    expect(watcher.isReady).toBe(true);
    expect(changes.at(-1)).toMatchObject({ isReady: true, unattested: [] });
  });

  it('changes readiness only after three consecutive failed checks [K111]', async () => {
    const topics = new DescribedTopics(orders());
    const { watcher, changes, check } = watch(topics);
    await watcher.start();
    expect(watcher.isReady).toBe(true);
    topics.metadataError = unreachable;
    await check();
    await check();
    topics.metadataError = undefined;
    await check();
    topics.metadataError = unreachable;
    await check();
    await check();
    expect(watcher.isReady).toBe(true);
    await check();
    expect(watcher.isReady).toBe(false);
    expect(watcher.of('orders', 'r1')).toMatchObject({ isReady: false, verdict: { kind: 'TRANSIENT' } });
    expect(changes.map(({ isReady }) => isReady)).toEqual([true, true, true, true, false]);
  });

  it('detects a topic change at runtime, and its fix [K90]', async () => {
    const topics = new DescribedTopics(orders());
    const { watcher, check } = watch(topics);
    await watcher.start();
    topics.topics = [orders({ config: { minInSyncReplicas: 1 } })];
    for (let times = 0; times < 3; times += 1) await check();
    expect(watcher.of('orders', 'r1')).toMatchObject({
      isReady: false,
      verdict: { kind: 'REFUSED', drifts: [{ rule: 'MIN_IN_SYNC_REPLICAS', expected: 'at least 2', observed: '1' }] },
    });
    topics.topics = [orders()];
    await check();
    expect(watcher.isReady).toBe(false);
    await check();
    expect(watcher.isReady).toBe(true);
  });

  it('expires an old success even if no check failed', async () => {
    const topics = new DescribedTopics(orders());
    const { watcher, clock } = watch(topics);
    await watcher.start();
    topics.metadata = () => new Promise<never>(() => undefined);
    clock.advance(120_000);
    expect(watcher.isReady).toBe(true);
    clock.advance(1);
    expect(watcher.isReady).toBe(false);
    expect(watcher.describe()).toMatchObject({
      isReady: false,
      destinations: [{ isFresh: false, verdict: 'ATTESTED' }],
    });
  });

  it('reports a recreated topic once and stays ready', async () => {
    const topics = new DescribedTopics(orders());
    const { watcher, changes, check } = watch(topics);
    await watcher.start();
    topics.topics = [orders({ topicId: 'id-of-another' })];
    await check();
    await check();
    expect(changes.map(({ recreated }) => recreated)).toEqual([[], ['orders']]);
    expect(watcher.isReady).toBe(true);
    expect(watcher.describe()).toMatchObject({ destinations: [{ recreatedCount: 1 }] });
  });

  it('stays ready if an optional destination fails', async () => {
    const bills = { ...ORDERS, logicalDestinationId: 'bills', topic: 'bill.events', required: false };
    const { watcher } = watch(new DescribedTopics(orders()), ORDERS, bills);
    await watcher.start();
    expect(watcher.isReady).toBe(true);
    expect(watcher.of('orders', 'r1')?.isReady).toBe(true);
    expect(watcher.of('bills', 'r1')).toMatchObject({ isReady: false, verdict: { kind: 'REFUSED' } });
    expect(watcher.of('bills', 'r2')).toBeUndefined();
  });

  it('checks on demand with the current connections', async () => {
    const first = new DescribedTopics(orders());
    const second = new DescribedTopics(orders());
    let now = first;
    const watcher = new TopologyWatcher({
      protocol: () => now.protocol,
      settings: settings(),
      clock: new ManualClock(),
      onChange: () => undefined,
    });
    opened.push(watcher);
    await watcher.start();
    now = second;
    await watcher.check();
    expect([first.metadataCalls, second.metadataCalls]).toEqual([1, 1]);
    watcher.close();
    await watcher.check();
    expect([first.metadataCalls, second.metadataCalls]).toEqual([1, 1]);
  });

  it('describes observations, check times and unverified items without topic names [K91]', async () => {
    const { watcher } = watch(new DescribedTopics(orders()));
    await watcher.start();
    const described = watcher.describe();
    expect(described).toMatchObject({
      clusterId: 'cluster-1',
      isReady: true,
      lastLookAt: '2023-11-14T22:13:20.000Z',
      destinations: [
        {
          logicalDestinationId: 'orders',
          isReady: true,
          lastAttestedAt: '2023-11-14T22:13:20.000Z',
          observation: {
            topicId: 'id-of-order.events',
            partitions: 2,
            replicationFactor: 3,
            inSync: 3,
            minInSyncReplicas: 2,
          },
        },
      ],
      sources: expect.arrayContaining([expect.objectContaining({ source: 'provisioning', isVerified: false })]),
    });
    expect(
      JSON.stringify({
        ...described,
        destinations: [{ ...(described['destinations'] as object[])[0], observation: null }],
      }),
    ).not.toContain('order.events');
  });
});
