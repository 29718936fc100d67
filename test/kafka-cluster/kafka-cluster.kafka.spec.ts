import { existsSync } from 'node:fs';
import { afterEach, describe, expect, it } from '@jest/globals';
import { Producer } from '@platformatic/kafka';
import { until } from '../support/until.js';
import { consoleConsumer, KafkaCluster, readWithJava } from './index.js';

let cluster: KafkaCluster | undefined;

afterEach(async () => {
  await cluster?.close();
  cluster = undefined;
});

async function produce(to: KafkaCluster, topic: string, values: readonly string[]): Promise<void> {
  // Lets the leader wait for an unavailable follower. With the default of 5 s it gives up, and this client resends the
  // record.
  const producer = new Producer({ clientId: 'spec', ...to.clientOptions, timeout: 60_000, requestTimeout: 90_000 });
  try {
    for (const value of values) {
      await producer.send({
        acks: -1,
        messages: [{ topic, partition: 0, value: Buffer.from(value), timestamp: 1_700_000_000_000n }],
      });
    }
  } finally {
    await producer.close();
  }
}

async function valuesIn(from: KafkaCluster, topic: string): Promise<readonly (string | undefined)[]> {
  return (await readWithJava(from, topic)).map(({ value }) => value?.toString());
}

describe('a single-node cluster', () => {
  it('accepts records, and the Java client reads the exact bytes', async () => {
    cluster = await KafkaCluster.start();
    await cluster.createTopic({ name: 'orders', partitions: 2 });
    const producer = new Producer({ clientId: 'spec', ...cluster.clientOptions });
    const value = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
    const headers = new Map<Buffer, Buffer>([
      [Buffer.from('größe'), Buffer.from('1')],
      [Buffer.from('größe'), Buffer.from([])],
    ]);
    const key = Buffer.from([0, 9, 10, 255]);
    // One partition per call: if a partition has no leader yet, this client resends the whole call.
    await producer.send({
      messages: [{ topic: 'orders', partition: 1, key, value, headers, timestamp: 1_700_000_000_001n }],
    });
    await producer.send({ messages: [{ topic: 'orders', partition: 0, timestamp: 1_700_000_000_002n }] });
    await producer.close();
    expect(await readWithJava(cluster, 'orders')).toEqual([
      { partition: 0, offset: 0n, timestampMs: 1_700_000_000_002, key: null, value: null, headers: [] },
      {
        partition: 1,
        offset: 0n,
        timestampMs: 1_700_000_000_001,
        key: Buffer.from([0, 9, 10, 255]),
        value,
        headers: [
          ['größe', Buffer.from('1')],
          ['größe', Buffer.from([])],
        ],
      },
    ]);
    await cluster.createTopic({ name: 'lines' });
    await produce(cluster, 'lines', ['first', 'second']);
    const printed = await consoleConsumer(cluster, 'lines', 2, ['--formatter-property', 'print.offset=true']);
    expect(printed).toBe('Offset:0\tfirst\nOffset:1\tsecond\n');
  });
});

describe('a three-node cluster', () => {
  it('replaces a killed leader, lets it rejoin, outlasts a paused follower and stops a node cleanly', async () => {
    cluster = await KafkaCluster.start({ nodes: 3 });
    await cluster.createTopic({ name: 'orders', assignments: [[2, 1, 3]] });
    expect(await cluster.leaderOf('orders', 0)).toBe(2);
    await produce(cluster, 'orders', ['before']);
    await cluster.kill(2);
    await until(async () => [1, 3].includes((await cluster?.leaderOf('orders', 0)) ?? -1));
    await produce(cluster, 'orders', ['meanwhile']);
    await cluster.restart(2);
    await produce(cluster, 'orders', ['after']);
    expect(await valuesIn(cluster, 'orders')).toEqual(['before', 'meanwhile', 'after']);
    expect((await cluster.partitionsOf('orders'))[0]?.isr.toSorted()).toEqual([1, 2, 3]);

    await cluster.createTopic({ name: 'bills', assignments: [[1, 2, 3]] });
    cluster.pause(3);
    await produce(cluster, 'bills', ['paused']);
    cluster.resume(3);
    await cluster.stop(1);
    expect(await cluster.leaderOf('bills', 0)).not.toBe(1);
    await produce(cluster, 'bills', ['stopped']);
    expect(await valuesIn(cluster, 'bills')).toEqual(['paused', 'stopped']);
  }, 180_000);
});

it('removes its files on close, and reports why a startup failed', async () => {
  cluster = await KafkaCluster.start();
  const { directory } = cluster;
  expect(existsSync(directory)).toBe(true);
  await cluster.close();
  expect(existsSync(directory)).toBe(false);
  await expect(KafkaCluster.start({ overrides: { 'num.network.threads': 'none' } })).rejects.toThrow(
    'node 1 could not be formatted',
  );
});
