import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { partitionOf } from '../../src/kafka/producer/partitioner.js';
import {
  encodeBatch,
  encodeRecord,
  PlatformaticKafkaProtocol,
  type ProduceAnswer,
} from '../../src/kafka/protocol/index.js';
import { eventually, KafkaCluster, readWithJava } from '../kafka-cluster/index.js';
import { manualTimeouts } from '../support/manual-timeout.js';
import { until } from '../support/until.js';
import { audit, CLIENT_ID, expectAllAcknowledged, FAULTLESS, RealProducer } from './support/real-producer.js';

const HANG_MS = 60_000;
/** No timeout ends by itself on a busy machine. A test that needs one uses a manual timeout, which is shorter. */
const PATIENT = {
  maxBlockMs: 600_000,
  deliveryTimeoutMs: 600_000,
  requestTimeoutMs: HANG_MS,
  replicaTimeoutMs: HANG_MS,
};

const manualTimeout = manualTimeouts();
let cluster: KafkaCluster;
let opened: RealProducer[] = [];

async function open(
  topic: string,
  partitions: number,
  settings: Parameters<typeof RealProducer.open>[3] = {},
): Promise<RealProducer> {
  const producer = await RealProducer.open(
    cluster.bootstrapServers,
    topic,
    partitions,
    { ...PATIENT, ...settings },
    HANG_MS,
  );
  opened.push(producer);
  return producer;
}

/** Waits until the producer has found its topic missing twice more, so that it has also refreshed its metadata. */
function untilMissing({ retries }: RealProducer): Promise<void> {
  const from = retries.length;
  return until(() => retries.slice(from).filter((failure) => failure === 'DESTINATION_MISSING').length >= 2);
}

beforeAll(async () => {
  cluster = await KafkaCluster.start();
});

afterEach(async () => {
  for (const producer of opened) await producer.close();
  opened = [];
});

afterAll(() => cluster.close());

describe('acknowledged records', () => {
  it('are in the topic at their offsets, as the Java client reads them [K28]', async () => {
    await cluster.createTopic({ name: 'plain', partitions: 12 });
    const real = await open('plain', 12);
    const headers = [
      ['größe', '1'],
      ['größe', '\u0000 €'],
    ] as const;
    for (let round = 0; round < 5; round += 1)
      await Promise.all(
        Array.from({ length: 200 }, (_, place) => real.send(`key-${place % 40}`, `${round}-${place}`, { headers })),
      );
    await real.send('no key', 'without', { key: null, timestampMs: 1_500_000_000_000 });
    const records = await readWithJava(cluster, 'plain');
    expect(records.length).toBe(1001);
    for (const { partition, key, headers: found } of records) {
      if (key === null) continue;
      expect(partition).toBe(partitionOf(key, 12));
      expect(found).toEqual(headers.map(([name, value]) => [name, Buffer.from(value)]));
    }
    expect(records.find(({ key }) => key === null)).toMatchObject({ timestampMs: 1_500_000_000_000, headers: [] });
    real.sent.pop();
    expectAllAcknowledged(await audit(cluster, 'plain', real.sent), 1000);
    expect(real.requests.length).toBeLessThan(100);
  });
});

describe('a leader', () => {
  it('returns the offsets for a repeat of the last five batches, error 45 for older ones or gaps [K31]', async () => {
    await cluster.createTopic({ name: 'repeated' });
    const [host = '', port] = (cluster.bootstrapServers[0] as string).split(':');
    const protocol = await PlatformaticKafkaProtocol.open({
      bootstrapServers: [{ host, port: Number(port) }],
      clientId: 'spec',
      connectTimeoutMs: HANG_MS,
      requestTimeoutMs: HANG_MS,
    });
    const leaderId = cluster.nodeIds[0] as number;
    const send = (batch: Buffer): Promise<ProduceAnswer> =>
      protocol.produce({
        leaderId,
        topic: 'repeated',
        partition: 0,
        batch,
        replicaTimeoutMs: HANG_MS,
        requestTimeoutMs: HANG_MS,
      });
    await protocol.metadata(['repeated']);
    // A new cluster cannot allocate producer ids at first.
    await eventually('a session opens', () => protocol.openSession().then(() => true), HANG_MS);
    const session = await protocol.openSession();
    const record = encodeRecord({ key: null, value: Buffer.from('x'), headers: [], timestampMs: 1_700_000_000_000 });
    const batches = [0, 2, 4, 6, 8, 10].map((sequence) => encodeBatch([record, record], session, sequence));
    for (const batch of batches) await send(batch);
    for (const [place, batch] of batches.entries())
      expect(await send(batch)).toMatchObject(
        place === 0 ? { errorCode: 45 } : { errorCode: 0, baseOffset: BigInt(place * 2) },
      );
    expect(await send(encodeBatch([record], session, 99))).toMatchObject({ errorCode: 45, baseOffset: -1n });
    await protocol.close();
    expect((await readWithJava(cluster, 'repeated')).length).toBe(12);
  });
});

describe('records that a broker rejects', () => {
  it('as too large together are resent singly, and only the oversized one fails [K34]', async () => {
    await cluster.createTopic({ name: 'small', config: { 'max.message.bytes': '1000' } });
    const real = await open('small', 1);
    const outcomes = await Promise.all([real.send('k', 'a'), real.send('k', 'b'.repeat(2000)), real.send('k', 'c')]);
    expect(outcomes.map(({ kind }) => kind)).toEqual(['ACKNOWLEDGED', 'REJECTED', 'ACKNOWLEDGED']);
    expect(outcomes[1]).toMatchObject({
      stage: 'BROKER_ACK',
      failureClass: 'RECORD_TOO_LARGE',
      retryDisposition: 'NO_RETRY',
    });
    expect(await audit(cluster, 'small', real.sent)).toMatchObject({ ...FAULTLESS, acknowledged: 2, rejected: 1 });
  });

  it('for a missing topic fail within the admission timeout, and the topic is not created [K37]', async () => {
    const timeout = manualTimeout();
    const real = await open('missing', 1, { maxBlockMs: timeout.ms });
    const outcome = real.send('k', 'a');
    await untilMissing(real);
    timeout.expire();
    expect(await outcome).toMatchObject({
      kind: 'REJECTED',
      stage: 'METADATA',
      failureClass: 'DESTINATION_MISSING',
    });
    expect(await cluster.administer((admin) => admin.listTopics())).not.toContain('missing');
  });

  it('for a deleted topic are not acknowledged, and sending resumes once it is recreated [K19]', async () => {
    await cluster.createTopic({ name: 'deleted' });
    const timeout = manualTimeout();
    const real = await open('deleted', 1, { deliveryTimeoutMs: timeout.ms, maxBlockMs: timeout.ms });
    await real.send('k', 'before');
    await cluster.deleteTopic('deleted');
    const lost = Promise.all([real.send('k', 'meanwhile'), real.send('k', 'and')]);
    await untilMissing(real);
    timeout.expire();
    expect((await lost).every(({ kind }) => kind !== 'ACKNOWLEDGED')).toBe(true);
    const behind = real.send('k', 'behind');
    await untilMissing(real);
    timeout.expire();
    expect(await behind).toMatchObject({ kind: 'REJECTED', failureClass: 'DESTINATION_MISSING' });
    await cluster.createTopic({ name: 'deleted' });
    expect((await real.send('k', 'after')).kind).toBe('ACKNOWLEDGED');
    expect((await readWithJava(cluster, 'deleted')).map(({ value }) => value?.toString())).toEqual(['after']);
  });
});

describe('a broker that throttles', () => {
  it('receives its records slowly, and no request times out [K17]', async () => {
    await cluster.createTopic({ name: 'throttled' });
    await cluster.setQuota('client-id', CLIENT_ID, 'producer_byte_rate', 50_000);
    const real = await open('throttled', 1, { batchMaxBytes: 110_000 });
    try {
      await Promise.all(Array.from({ length: 10 }, (_, place) => real.send('k', `${place}`.padEnd(100_000, '.'))));
    } finally {
      await cluster.setQuota('client-id', CLIENT_ID, 'producer_byte_rate', null);
    }
    expect(Math.max(...real.throttled)).toBeGreaterThan(0);
    // The broker delays a request during the throttle time, which is how one could time out.
    expect(real.requestsTooEarly).toBe(0);
    expect(real.requests.map(({ result }) => result)).toEqual(Array.from({ length: 10 }, () => 'acknowledged'));
    expectAllAcknowledged(await audit(cluster, 'throttled', real.sent), 10);
  });
});

describe('a stalled broker', () => {
  it('leaves a record in flight indeterminate, and its acknowledgement is reported late [K11]', async () => {
    await cluster.createTopic({ name: 'still' });
    const timeout = manualTimeout();
    const real = await open('still', 1, { deliveryTimeoutMs: timeout.ms });
    await real.send('k', 'before');
    cluster.pause(cluster.nodeIds[0] as number);
    try {
      const { requestsStarted } = real;
      const paused = real.send('k', 'paused');
      await until(() => real.requestsStarted > requestsStarted);
      timeout.expire();
      expect(await paused).toMatchObject({
        kind: 'INDETERMINATE',
        stage: 'DEADLINE',
        failureClass: 'DEADLINE_EXCEEDED',
      });
    } finally {
      cluster.resume(cluster.nodeIds[0] as number);
    }
    await until(() => real.sent[1]?.late !== undefined);
    expect((await real.send('k', 'after')).kind).toBe('ACKNOWLEDGED');
    expect(await audit(cluster, 'still', real.sent)).toMatchObject({
      ...FAULTLESS,
      acknowledged: 2,
      late: 1,
      indeterminateStored: 1,
    });
    expect(real.sessionsEnded).toBe(0);
  });

  it('fills the buffer, and records that do not fit are rejected [K15]', async () => {
    await cluster.createTopic({ name: 'full' });
    const timeout = manualTimeout();
    const real = await open('full', 1, { bufferMaxBytes: 100_000, maxBlockMs: timeout.ms });
    await real.send('k', 'before');
    cluster.pause(cluster.nodeIds[0] as number);
    const values = Array.from({ length: 30 }, (_, place) => `${place}`.padEnd(10_000, '.'));
    const { requestsStarted } = real;
    const outcomes = values.map((value) => real.send('k', value));
    await until(() => real.requestsStarted > requestsStarted);
    timeout.expire();
    const blocked = await outcomes.at(-1);
    expect(real.producer.bufferedBytes).toBeLessThanOrEqual(100_000);
    cluster.resume(cluster.nodeIds[0] as number);
    expect(blocked).toMatchObject({ kind: 'REJECTED', stage: 'LOCAL_ADMISSION', failureClass: 'BUFFER_EXHAUSTED' });
    await Promise.all(outcomes);
    const found = await audit(cluster, 'full', real.sent);
    expect(found).toMatchObject({ ...FAULTLESS, indeterminate: 0 });
    // The records that fit in the buffer, plus the one acknowledged before the pause.
    expect(found.acknowledged).toBeGreaterThanOrEqual(10);
    expect(found.acknowledged + found.rejected).toBe(31);
  });

  it('that is killed and restarted stores each record once', async () => {
    await cluster.createTopic({ name: 'restarted' });
    const real = await open('restarted', 1);
    await real.send('k', 'before');
    const outcomes = Array.from({ length: 20 }, (_, place) => real.send('k', `under way ${place}`));
    await cluster.kill(cluster.nodeIds[0] as number);
    outcomes.push(real.send('k', 'while it is away'));
    await cluster.restart(cluster.nodeIds[0] as number);
    await Promise.all(outcomes);
    expectAllAcknowledged(await audit(cluster, 'restarted', real.sent), 22);
  });
});
