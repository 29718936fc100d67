import { afterEach, describe, expect, it } from '@jest/globals';
import {
  after,
  ModelCluster,
  respondWithError,
  requestError,
  requestLost,
  throttle,
  unreachable,
} from '../../../test/kafka/support/model-cluster.js';
import {
  BACKOFF_MS,
  advanceTime,
  PRODUCER_SETTINGS,
  producerFixture,
  settle,
  recordOf,
  type ProducerFixture,
} from '../../../test/kafka/support/producer-fixture.js';
import { Gate } from '../../../test/support/gate.js';
import { KafkaProducer } from './kafka-producer.js';
import type { KafkaSendOutcome } from './send-outcome.js';

let fixture: ProducerFixture;
let cluster: ModelCluster;

function start(settings: Parameters<typeof producerFixture>[1] = {}): void {
  fixture = producerFixture(cluster, settings);
}

function send(value: string, more: Parameters<typeof recordOf>[1] = {}): Promise<KafkaSendOutcome> {
  return fixture.producer.send(...recordOf(value, more));
}

function kindsOf(outcomes: readonly KafkaSendOutcome[]): string[] {
  return outcomes.map((outcome) =>
    outcome.kind === 'ACKNOWLEDGED' ? outcome.kind : `${outcome.kind} ${outcome.failureClass}`,
  );
}

afterEach(() => fixture.end());

describe('KafkaProducer', () => {
  it('reports the record position from the response', async () => {
    cluster = new ModelCluster();
    cluster.scripts.push((append) => ({ ...append(), topic: 'another', partition: 9 }));
    start();
    expect(await send('a')).toEqual({ kind: 'ACKNOWLEDGED', metadata: { topic: 'another', partition: 9, offset: 0n } });
  });

  it('treats an acknowledgement without an offset as INDETERMINATE', async () => {
    cluster = new ModelCluster();
    cluster.scripts.push((append) => ({ ...append(), baseOffset: -1n }));
    start();
    expect((await send('a')).kind).toBe('INDETERMINATE');
  });

  it('sends records with one key to one partition, and keyless records round-robin', async () => {
    cluster = new ModelCluster({ t: [1, 2, 3] });
    start();
    await Promise.all(['a', 'b', 'c', 'd'].map((value) => send(value, { key: 'one key', partitions: 3 })));
    expect([0, 1, 2].map((partition) => cluster.valuesOf('t', partition).length).toSorted()).toEqual([0, 0, 4]);
    await Promise.all(['e', 'f', 'g'].map((value) => send(value, { partitions: 3 })));
    expect([0, 1, 2].map((partition) => cluster.valuesOf('t', partition).length).toSorted()).toEqual([1, 1, 5]);
  });

  it('immediately rejects a record that exceeds the batch, request or buffer limit', async () => {
    cluster = new ModelCluster();
    start({ batchMaxBytes: 1000 });
    const rejection = {
      kind: 'REJECTED',
      stage: 'LOCAL_ADMISSION',
      failureClass: 'RECORD_TOO_LARGE',
      retryDisposition: 'NO_RETRY',
    };
    expect(await send('x'.repeat(1000))).toEqual(rejection);
    start({ maxRequestBytes: 1000 });
    expect(await send('x'.repeat(800))).toEqual(rejection);
    start({ bufferMaxBytes: 1000 });
    expect(await send('x'.repeat(1000))).toEqual(rejection);
    expect(cluster.requests.length).toBe(0);
  });

  it('applies the batch size limit of each topic', async () => {
    cluster = new ModelCluster({ t: [1], small: [1] });
    start();
    const small = { topic: 'small', batchMaxBytes: 1000 };
    expect(kindsOf([await send('x'.repeat(1000), small)])).toEqual(['REJECTED RECORD_TOO_LARGE']);
    const outcomes = await Promise.all(
      [small, { topic: 't' }].flatMap((to) => ['a', 'b', 'c'].map((value) => send(value.repeat(400), to))),
    );
    expect(kindsOf(outcomes)).toEqual(Array(6).fill('ACKNOWLEDGED'));
    const sizes = cluster.requests.map(({ topic, batch }) => [topic, batch.length > 1000]);
    expect(sizes.toSorted()).toEqual([
      ['small', false],
      ['small', false],
      ['t', true],
    ]);
  });

  it('sends ordered records in as few batches as possible', async () => {
    cluster = new ModelCluster();
    start({ batchMaxBytes: 1000 });
    const records = ['a', 'b', 'c', 'd'].map((value) => recordOf(value.repeat(400))[1]);
    expect(kindsOf(await fixture.producer.sendInOrder({ topic: 't', partitions: 1 }, records))).toEqual(
      Array(4).fill('ACKNOWLEDGED'),
    );
    expect(cluster.requests.length).toBe(2);
    expect(cluster.valuesOf('t').map(([first]) => first)).toEqual(['a', 'b', 'c', 'd']);
  });

  it('stops an ordered send after an indeterminate or oversized record', async () => {
    cluster = new ModelCluster();
    start({ batchMaxBytes: 1000 });
    const inOrder = (...values: string[]): Promise<readonly KafkaSendOutcome[]> =>
      fixture.producer.sendInOrder(
        { topic: 't', partitions: 1 },
        values.map((value) => recordOf(value)[1]),
      );
    cluster.scripts.push(requestLost, respondWithError(59));
    const open = inOrder('a'.repeat(400), 'b'.repeat(400), 'c'.repeat(400));
    await advanceTime(fixture.clock, 2 * BACKOFF_MS);
    expect((await open).map(({ kind }) => kind)).toEqual(Array(3).fill('INDETERMINATE'));
    expect(cluster.valuesOf('t')).toEqual([]);
    expect(kindsOf(await inOrder('a', 'x'.repeat(1000), 'c'))).toEqual(['ACKNOWLEDGED', 'REJECTED RECORD_TOO_LARGE']);
    expect(cluster.valuesOf('t')).toEqual(['a']);
    expect([fixture.producer.bufferedBytes, fixture.producer.inFlight]).toEqual([0, 0]);
  });

  it('respects the buffer limit and admits waiting records in FIFO order', async () => {
    cluster = new ModelCluster();
    const gate = new Gate();
    cluster.scripts.push(after(gate.opened));
    start({ bufferMaxBytes: 1000 });
    const outcomes = ['a', 'b', 'c', 'd'].map((value) => send(value.repeat(400)));
    outcomes.push(send('small'));
    await settle();
    expect(fixture.producer.bufferedBytes).toBeLessThanOrEqual(1000);
    expect(fixture.producer.inFlight).toBe(5);
    gate.open();
    expect(kindsOf(await Promise.all(outcomes))).toEqual(Array.from({ length: 5 }, () => 'ACKNOWLEDGED'));
    expect(cluster.valuesOf('t').map(([first]) => first)).toEqual(['a', 'b', 'c', 'd', 's']);
    expect([fixture.producer.bufferedBytes, fixture.producer.inFlight]).toEqual([0, 0]);
  });

  it('rejects only the records that time out waiting for buffer capacity', async () => {
    cluster = new ModelCluster();
    const gate = new Gate();
    cluster.scripts.push(after(gate.opened));
    start({ bufferMaxBytes: 1000 });
    const held = [send('a'.repeat(400)), send('b'.repeat(400))];
    const blocked = send('c'.repeat(400));
    await advanceTime(fixture.clock, 1000);
    expect(await blocked).toMatchObject({
      kind: 'REJECTED',
      stage: 'LOCAL_ADMISSION',
      failureClass: 'BUFFER_EXHAUSTED',
    });
    gate.open();
    expect(kindsOf(await Promise.all(held))).toEqual(['ACKNOWLEDGED', 'ACKNOWLEDGED']);
  });

  it('limits in-flight requests per broker', async () => {
    cluster = new ModelCluster({ t: [1, 1, 1, 2, 2, 2] });
    const gate = new Gate();
    cluster.behave = after(gate.opened);
    start({ maxInFlightRequests: 2 });
    const outcomes = Promise.all(Array.from({ length: 6 }, (_, place) => send(String(place), { partitions: 6 })));
    await settle();
    expect(cluster.requests.map(({ leaderId }) => leaderId).toSorted()).toEqual([1, 1, 2, 2]);
    gate.open();
    expect((await outcomes).length).toBe(6);
    expect(cluster.requests.length).toBe(6);
  });

  it('pauses requests only to the throttling broker, for the throttle time [K128]', async () => {
    cluster = new ModelCluster({ t: [1, 2] });
    cluster.scripts.push(throttle(4000));
    start();
    await send('a', { partitions: 2 });
    expect(fixture.observed.throttled).toEqual([{ leaderId: 1, throttleTimeMs: 4000 }]);
    const other = send('b', { partitions: 2 });
    const next = send('c', { partitions: 2 });
    expect((await other).kind).toBe('ACKNOWLEDGED');
    await advanceTime(fixture.clock, 3900);
    expect(cluster.requests.length).toBe(2);
    await advanceTime(fixture.clock, 200);
    expect((await next).kind).toBe('ACKNOWLEDGED');
  });

  it('reports THROTTLED for a record that expires during a throttle', async () => {
    cluster = new ModelCluster();
    cluster.scripts.push(throttle(20_000));
    start();
    await send('a');
    const next = send('b');
    await advanceTime(fixture.clock, 10_000, 500);
    expect(await next).toMatchObject({ kind: 'REJECTED', stage: 'LOCAL_ADMISSION', failureClass: 'THROTTLED' });
  });

  it.each([
    ['the credentials are rejected', 'AUTHENTICATION_FAILED'],
    ['the TLS handshake is rejected', 'TLS_FAILED'],
  ] as const)('stops if %s by all brokers', async (_why, failure) => {
    cluster = new ModelCluster();
    const rejected = (): never => {
      throw requestError(failure, false);
    };
    cluster.scripts.push(() => {
      cluster.onMetadata = rejected;
      return rejected();
    });
    start();
    const outcomes = Promise.all([send('a'), send('b')]);
    await advanceTime(fixture.clock, BACKOFF_MS);
    expect(kindsOf(await outcomes)).toEqual([`REJECTED ${failure}`, `REJECTED ${failure}`]);
    expect(fixture.producer.fatal).toMatchObject({ failureClass: failure, retryDisposition: 'STOP_PROVIDER' });
    expect(kindsOf([await send('c')])).toEqual([`REJECTED ${failure}`]);
    expect(fixture.observed.fatal.length).toBe(1);
  });

  it('keeps sending to other brokers if the connection to one is rejected [K40]', async () => {
    cluster = new ModelCluster({ t: [1, 2] });
    cluster.behave = (append, { leaderId }) =>
      leaderId === 1 ? Promise.reject(requestError('TLS_FAILED', false)) : append();
    start();
    const outcomes = ['a', 'b', 'c', 'd'].map((value) => send(value, { partitions: 2 }));
    expect(kindsOf(await Promise.all([outcomes[1], outcomes[3]] as Promise<KafkaSendOutcome>[]))).toEqual([
      'ACKNOWLEDGED',
      'ACKNOWLEDGED',
    ]);
    await advanceTime(fixture.clock, 10_000, 500);
    for (const place of [0, 2])
      expect(await outcomes[place]).toMatchObject({
        kind: 'REJECTED',
        failureClass: 'TLS_FAILED',
        retryDisposition: 'RETRY_WITHIN_BUDGET',
      });
    expect(fixture.producer.fatal).toBeUndefined();
  });

  it.each([
    ['fetching metadata', (): void => void (cluster.onMetadata = throwAuthentication)],
    ['opening a session', (): void => void (cluster.onOpenSession = throwAuthentication)],
  ])('stops if authentication fails while %s', async (_when, prepare) => {
    cluster = new ModelCluster();
    prepare();
    start();
    expect((await send('a')).kind).toBe('REJECTED');
    expect(fixture.producer.fatal?.retryDisposition).toBe('STOP_PROVIDER');
  });

  it.each([
    ['see', (): void => void cluster.topicErrors.set('t', 29)],
    ['write to', (): void => void cluster.scripts.push(respondWithError(29))],
  ])('rejects only the records of a topic that it may not %s [K39]', async (_what, prepare) => {
    cluster = new ModelCluster({ t: [1], other: [1] });
    prepare();
    start();
    expect(kindsOf([await send('a'), await send('b', { topic: 'other' })])).toEqual([
      'REJECTED UNAUTHORIZED',
      'ACKNOWLEDGED',
    ]);
    expect(fixture.producer.fatal).toBeUndefined();
  });

  it('rejects all waiting records on a fatal error, but lets undecided ones be acknowledged', async () => {
    cluster = new ModelCluster({ t: [1, 2] });
    start({ bufferMaxBytes: 1000 });
    const gate = new Gate();
    cluster.scripts.push(requestLost, after(gate.opened, respondWithError(31)));
    const undecided = send('a'.repeat(300), { partitions: 2 });
    const rejected = send('b'.repeat(300), { partitions: 2 });
    await settle();
    const waiting = send('c', { partitions: 2 });
    const blocked = send('d'.repeat(500), { partitions: 2 });
    gate.open();
    expect(kindsOf(await Promise.all([rejected, waiting, blocked]))).toEqual(
      Array.from({ length: 3 }, () => 'REJECTED UNAUTHORIZED'),
    );
    await advanceTime(fixture.clock, BACKOFF_MS);
    expect((await undecided).kind).toBe('ACKNOWLEDGED');
  });

  it('rejects a record that is requeued after a fatal error and then hits another one', async () => {
    cluster = new ModelCluster({ t: [1, 2] });
    start();
    const gate = new Gate();
    cluster.scripts.push(after(gate.opened, respondWithError(19)), respondWithError(31));
    const requeued = send('a', { partitions: 2 });
    expect(kindsOf([await send('b', { partitions: 2 })])).toEqual(['REJECTED UNAUTHORIZED']);
    cluster.onMetadata = throwAuthentication;
    gate.open();
    await advanceTime(fixture.clock, BACKOFF_MS);
    expect(kindsOf([await requeued])).toEqual(['REJECTED AUTHENTICATION_FAILED']);
    expect(fixture.observed.fatal.length).toBe(1);
  });

  it('drains in-flight records on close', async () => {
    cluster = new ModelCluster();
    const gate = new Gate();
    cluster.scripts.push(after(gate.opened));
    start();
    const outcomes = Promise.all([send('a'), send('b')]);
    await settle();
    const closed = fixture.producer.close(1000);
    expect(kindsOf([await send('c')])).toEqual(['REJECTED CLIENT_CLOSED']);
    gate.open();
    expect(kindsOf(await outcomes)).toEqual(['ACKNOWLEDGED', 'ACKNOWLEDGED']);
    await closed;
    expect(fixture.clock.waiting).toBe(0);
  });

  it('rejects unsent records at the drain timeout and makes the rest INDETERMINATE [K64]', async () => {
    cluster = new ModelCluster();
    cluster.scripts.push(() => new Promise(() => undefined));
    start({ bufferMaxBytes: 1000 });
    const open = send('a'.repeat(500));
    await settle();
    const waiting = send('b');
    const blocked = send('c'.repeat(500));
    const closed = fixture.producer.close(1000);
    await advanceTime(fixture.clock, 1000);
    await closed;
    expect(await Promise.all([open, waiting, blocked])).toEqual([
      expect.objectContaining({ kind: 'INDETERMINATE', stage: 'SHUTDOWN', failureClass: 'CLIENT_CLOSED' }),
      expect.objectContaining({ kind: 'REJECTED', stage: 'SHUTDOWN', failureClass: 'CLIENT_CLOSED' }),
      expect.objectContaining({ kind: 'REJECTED', stage: 'SHUTDOWN', failureClass: 'CLIENT_CLOSED' }),
    ]);
    expect(fixture.clock.waiting).toBe(0);
  });

  it('ignores errors thrown by the observer and by onLate', async () => {
    cluster = new ModelCluster();
    const gate = new Gate();
    cluster.scripts.push(unreachable, after(gate.opened));
    start();
    const boom = (): never => {
      throw new Error('observer error');
    };
    const { clock } = fixture;
    const producer = new KafkaProducer(
      cluster,
      PRODUCER_SETTINGS,
      { request: boom, retry: boom, sessionOpened: boom, late: boom },
      clock,
    );
    const outcome = producer.send(...recordOf('a'), boom);
    await advanceTime(clock, 10_000, 500);
    expect((await outcome).kind).toBe('INDETERMINATE');
    gate.open();
    await settle();
    expect((await producer.send(...recordOf('b'))).kind).toBe('ACKNOWLEDGED');
    await producer.close(0);
  });
});

function throwAuthentication(): never {
  throw requestError('AUTHENTICATION_FAILED', false);
}
