import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { KafkaCluster } from '../kafka-cluster/index.js';
import { until } from '../support/until.js';
import { audit, expectAllAcknowledged, FAULTLESS, RealProducer } from './support/real-producer.js';

let cluster: KafkaCluster;
let opened: RealProducer[] = [];

async function open(topic: string, settings: Parameters<typeof RealProducer.open>[3] = {}): Promise<RealProducer> {
  const producer = await RealProducer.open(cluster.bootstrapServers, topic, 1, settings);
  opened.push(producer);
  return producer;
}

/** Keeps a few records in flight until `work` has finished. */
async function sendWhile(real: RealProducer, work: () => Promise<unknown>): Promise<number> {
  const chaos = { isOver: false };
  let count = 0;
  const senders = Array.from({ length: 8 }, async (_, sender) => {
    while (!chaos.isOver) await real.send(`key-${sender}`, `record ${(count += 1)}`);
  });
  await until(() => count > 100);
  await work();
  await real.send('last', `record ${(count += 1)}`);
  chaos.isOver = true;
  await Promise.all(senders);
  return count;
}

beforeAll(async () => {
  cluster = await KafkaCluster.start({ nodes: 3 });
});

afterEach(async () => {
  for (const producer of opened) await producer.close();
  opened = [];
});

afterAll(() => cluster.close());

describe('each record is acknowledged and stored once, in order,', () => {
  it('when the leader is killed during sends [K2]', async () => {
    await cluster.createTopic({ name: 'killed', assignments: [[2, 1, 3]] });
    const real = await open('killed');
    const count = await sendWhile(real, () => cluster.kill(2));
    await cluster.restart(2);
    expectAllAcknowledged(await audit(cluster, 'killed', real.sent), count);
    expect(real.sessionsEnded).toBe(0);
  });

  it('when the leader shuts down gracefully [K4]', async () => {
    await cluster.createTopic({ name: 'moved', assignments: [[3, 1, 2]] });
    const real = await open('moved');
    const count = await sendWhile(real, () => cluster.stop(3));
    await cluster.restart(3);
    expectAllAcknowledged(await audit(cluster, 'moved', real.sent), count);
  });

  it('when the leader stalls, loses leadership and then responds [K10]', async () => {
    await cluster.createTopic({ name: 'stopped', assignments: [[2, 1, 3]] });
    const real = await open('stopped', { requestTimeoutMs: 2500 });
    const count = await sendWhile(real, async () => {
      cluster.pause(2);
      await until(async () => (await cluster.leaderOf('stopped', 0)) !== 2);
    });
    cluster.resume(2);
    await real.send('last', 'behind it');
    expectAllAcknowledged(await audit(cluster, 'stopped', real.sent), count + 1);
    expect(real.requests.some(({ isRepetition, result }) => isRepetition && result === 'acknowledged')).toBe(true);
  });
});

describe('too few in-sync replicas', () => {
  it('reject a record at its deadline if the leader never appends it, and it is not stored [K6]', async () => {
    await cluster.createTopic({ name: 'alone', assignments: [[1, 2]], config: { 'min.insync.replicas': '2' } });
    const real = await open('alone', { deliveryTimeoutMs: 8000 });
    await real.send('k', 'before');
    await cluster.stop(2);
    await until(async () => (await cluster.partitionsOf('alone', 1))[0]?.isr.length === 1);
    expect(await real.send('k', 'refused')).toMatchObject({
      kind: 'REJECTED',
      stage: 'BROKER_ACK',
      failureClass: 'BROKER_UNAVAILABLE',
      retryDisposition: 'RETRY_WITHIN_BUDGET',
    });
    await cluster.restart(2);
    expect((await real.send('k', 'after')).kind).toBe('ACKNOWLEDGED');
    expect(await audit(cluster, 'alone', real.sent)).toMatchObject({ ...FAULTLESS, acknowledged: 2, rejected: 1 });
    expect(real.sessionsEnded).toBe(0);
  });

  it('leave a record indeterminate if the leader has appended it, and it is stored [K8]', async () => {
    await cluster.createTopic({ name: 'waiting', assignments: [[1, 3]], config: { 'min.insync.replicas': '2' } });
    const real = await open('waiting', { deliveryTimeoutMs: 5000, replicaTimeoutMs: 1000, requestTimeoutMs: 3000 });
    await real.send('k', 'before');
    cluster.pause(3);
    expect(await real.send('k', 'appended')).toMatchObject({ kind: 'INDETERMINATE' });
    cluster.resume(3);
    expect((await real.send('k', 'after')).kind).toBe('ACKNOWLEDGED');
    expect(await audit(cluster, 'waiting', real.sent)).toMatchObject({
      ...FAULTLESS,
      indeterminate: 1,
      indeterminateStored: 1,
    });
  });
});
