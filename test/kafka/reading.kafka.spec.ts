import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { Producer, stringSerializers } from '@platformatic/kafka';
import { createTopic, deleteRecords, deleteTopic } from '../../src/kafka/admin/index.js';
import { KafkaReader, type FetchedRecord } from '../../src/kafka/fetch/index.js';
import {
  GroupFencedError,
  GroupMember,
  type Generation,
  type GroupMemberOptions,
} from '../../src/kafka/group/index.js';
import { leaveGroupRequest } from '../../src/kafka/group/group.requests.js';
import { KafkaCode, type KafkaTransport } from '../../src/kafka/protocol/index.js';
import { eventually, KafkaCluster } from '../kafka-cluster/index.js';
import { until } from '../support/until.js';
import { GroupAdmin } from './support/group-admin.js';
import { chosenKafka, openTransport, writeRecords } from './support/raw-client.js';

let cluster: KafkaCluster;
let transport: KafkaTransport;
let reader: KafkaReader;

beforeAll(async () => {
  cluster = await KafkaCluster.start({
    ...(await chosenKafka()),
    overrides: { 'group.min.session.timeout.ms': '500' },
  });
  transport = await openTransport(cluster.bootstrapServers);
  reader = new KafkaReader(transport);
});

afterAll(async () => {
  reader.close();
  await transport.close();
  await cluster.close();
});

const valuesOf = (records: readonly FetchedRecord[]): string[] => records.map(({ value }) => String(value));

describe('KafkaReader', () => {
  // The broker compresses each batch again with the topic's codec, so these bytes come from Java's libraries.
  it.each(['uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'])('reads %s batches, within a limit', async (codec) => {
    await cluster.createTopic({ name: codec, config: { 'compression.type': codec } });
    const written = Array.from({ length: 3000 }, (_, n) => ({
      key: n % 3 === 0 ? null : Buffer.from([n % 256, 0xff]),
      value: n % 7 === 0 ? null : Buffer.from(`${n ** 3}-${'ab'.repeat(n % 200)}`),
      headers: [['h', null] as const, ['h', Buffer.from([n % 256])] as const],
      timestampMs: 1_700_000_000_000 - n,
    }));
    await writeRecords(transport, codec, written);
    const position = { topic: codec, partition: 0, offset: 5 };
    const { records, ...rest } = await reader.fetch(position, { maxBytes: 100 });
    expect(rest).toEqual({ nextOffset: 3000, leaderEpoch: 0, endOffset: 3000, logStartOffset: 0 });
    const expected = written.map((record, offset) => ({ offset, leaderEpoch: 0, ...record })).slice(5);
    const inHex = (record: object): string => JSON.stringify(Object.entries(record).sort());
    expect(records.map(inHex)).toEqual(expected.map(inHex));
    const { unreadable } = await new KafkaReader(transport, { maxDecompressedBytes: 100_000 }).fetch(position);
    expect(unreadable?.kind).toBe(codec === 'uncompressed' ? undefined : 'TOO_LARGE');
  });

  it('drops aborted records and stops at an open transaction, unless it reads uncommitted', async () => {
    await cluster.createTopic({ name: 'tx' });
    const producer = new Producer({
      ...cluster.clientOptions,
      clientId: 'tx',
      idempotent: true,
      transactionalId: 'tx',
      serializers: stringSerializers,
      retries: 100,
      retryDelay: 200,
      timeout: 50_000,
    });
    try {
      for (const [value, end] of [['a', 'abort'], ['b', 'commit'], ['c', 'abort'], ['d']] as const) {
        const transaction = await producer.beginTransaction();
        await transaction.send({ messages: [{ topic: 'tx', value }] });
        if (end !== undefined) await transaction[end]();
      }
      const start = { topic: 'tx', partition: 0, offset: 0 };
      const { records, nextOffset, endOffset } = await reader.fetch(start);
      expect([valuesOf(records), nextOffset, endOffset]).toEqual([['b'], 6, 6]);
      const all = await new KafkaReader(transport, { isolation: 'read_uncommitted' }).fetch(start);
      expect(valuesOf(all.records)).toEqual(['a', 'b', 'c', 'd']);
    } finally {
      await producer.close(true);
    }
  });

  it('serves a busy partition while more partitions wait than it has long polls', async () => {
    await cluster.createTopic({ name: 'many', partitions: 8 });
    const patient = new KafkaReader(transport, { maxWaitMs: 600_000 });
    const fetches = [];
    for (let partition = 0; partition < 8; partition += 1) {
      fetches.push(patient.fetch({ topic: 'many', partition, offset: 0 }).catch(() => undefined));
      await patient.offsetOf({ topic: 'many', partition }, 'latest');
    }
    for (const partition of [7, 0]) {
      await writeRecords(transport, 'many', [`p${partition}`], partition);
      expect(valuesOf((await fetches[partition])?.records ?? [])).toEqual([`p${partition}`]);
    }
    patient.close();
    expect((await Promise.all(fetches)).filter((result) => result === undefined)).toHaveLength(6);
  });

  it('returns a batch above the size limit to every partition of a shared request', async () => {
    await cluster.createTopic({ name: 'large', partitions: 3 });
    for (const partition of [0, 1, 2]) await writeRecords(transport, 'large', ['x'.repeat(5000)], partition);
    const results = await Promise.all(
      [0, 1, 2].map((partition) => reader.fetch({ topic: 'large', partition, offset: 0 }, { maxBytes: 100 })),
    );
    expect(results.map(({ nextOffset }) => nextOffset)).toEqual([1, 1, 1]);
  });

  it('finds offsets, and rejects one that was deleted and a topic that is gone', async () => {
    const target = { topic: 'made', partition: 0 };
    const wanted = { topic: 'made', partitions: 1, replicationFactor: -1, configs: { 'retention.ms': '-1' } };
    expect([await createTopic(transport, wanted), await createTopic(transport, wanted)]).toEqual([true, false]);
    await eventually('the topic is led', async () => (await reader.offsetOf(target, 'latest')) === 0, 20_000);
    expect(await transport.topicConfig('made')).toMatchObject({ retentionMs: -1 });
    await writeRecords(transport, 'made', [{ timestampMs: 10 }, { timestampMs: 20 }, { timestampMs: 30 }]);
    expect(await deleteRecords(transport, await reader.leaders.leaderOf(target), target, 1)).toBe(1);
    const queries = ['earliest', 'latest', 21, 31] as const;
    expect(await Promise.all(queries.map((query) => reader.offsetOf(target, query)))).toEqual([1, 3, 2, 3]);
    await expect(reader.fetch({ ...target, offset: 0 })).rejects.toMatchObject({
      errorCode: KafkaCode.OFFSET_OUT_OF_RANGE,
    });
    await deleteTopic(transport, 'made');
    await until(() => reader.fetch({ ...target, offset: 1 }).then(() => false, Boolean));
  });
});

describe('GroupMember', () => {
  const target = { topic: 'grouped', partition: 0 };
  let members: GroupMember[] = [];

  /** The leader tells every member how many there are. */
  function member(groupId: string, options: Partial<GroupMemberOptions> = {}, through = transport): GroupMember {
    const joining = new GroupMember(through, {
      groupId,
      protocolType: 'test',
      protocolName: 'count',
      sessionTimeoutMs: 30_000,
      rebalanceTimeoutMs: 30_000,
      heartbeatIntervalMs: 50,
      metadata: () => Buffer.from('hello'),
      assign: (all) => new Map(all.map(({ memberId }) => [memberId, Buffer.from([all.length])])),
      onAssigned: () => undefined,
      onRevoked: () => undefined,
      onError: () => undefined,
      ...options,
    });
    members.push(joining);
    joining.start();
    return joining;
  }

  async function generationOf(joining: GroupMember, size: number): Promise<Generation> {
    await until(() => joining.generation?.assignment[0] === size, 50_000);
    return joining.generation as Generation;
  }

  beforeAll(() => cluster.createTopic({ name: target.topic }));

  afterEach(async () => {
    await Promise.all(members.map((each) => each.stop()));
    members = [];
  });

  it('lets a revoked member commit before the next generation starts, and fences it afterwards', async () => {
    const first = member('orderly', {
      onRevoked: (generation) => generation.commit({ ...target, offset: generation.generationId, metadata: 'é' }),
    });
    const old = await generationOf(first, 1);
    const second = member('orderly');
    await generationOf(second, 2);
    expect(await second.coordinator.committed()).toEqual([{ ...target, offset: old.generationId, metadata: 'é' }]);
    expect([old.revoked.aborted, old.isHeld()]).toEqual([true, false]);
    await expect(old.commit({ ...target, offset: 99 })).rejects.toBeInstanceOf(GroupFencedError);
    await first.stop();
    await generationOf(second, 1);
    expect(await second.coordinator.describe()).toMatchObject({
      state: 'Stable',
      protocolType: 'test',
      members: [{ metadata: Buffer.from('hello') }],
    });
  });

  it('has its commit rejected by Kafka when it does not know that it was removed', async () => {
    const unaware = member('removed', { heartbeatIntervalMs: 20_000 });
    const old = await generationOf(unaware, 1);
    await unaware.coordinator.send(leaveGroupRequest('removed', old.memberId));
    expect(old.isHeld()).toBe(true);
    await expect(old.commit({ ...target, offset: 1 })).rejects.toMatchObject({
      errorCode: KafkaCode.UNKNOWN_MEMBER_ID,
    });
    await until(() => unaware.generation?.isHeld() === true);
    expect(await unaware.coordinator.committed([target])).toEqual([]);
  });

  it('gives up its generation when no heartbeat is confirmed, and joins again', async () => {
    const cutOff = member('lapsed', { sessionTimeoutMs: 3000 });
    const old = await generationOf(cutOff, 1);
    cluster.pause(1);
    await until(() => old.revoked.aborted).finally(() => cluster.resume(1));
    expect(old.isHeld()).toBe(false);
    await until(() => cutOff.generation?.isHeld() === true);
  });

  it('lets offsets be set and the group be deleted from outside only while the group is empty', async () => {
    const coordinator = new GroupAdmin(transport, 'outside');
    const inside = member('outside');
    await generationOf(inside, 1);
    await expect(coordinator.commitWhileEmpty([{ ...target, offset: 4 }])).rejects.toThrow('UNKNOWN_MEMBER_ID');
    await expect(coordinator.delete()).rejects.toThrow('NON_EMPTY_GROUP');
    await inside.stop();
    await coordinator.commitWhileEmpty([{ ...target, offset: 4 }]);
    expect(await coordinator.committed([target])).toMatchObject([{ offset: 4 }]);
    await coordinator.delete();
    expect(await coordinator.describe()).toMatchObject({ state: 'Dead' });
  });
});
