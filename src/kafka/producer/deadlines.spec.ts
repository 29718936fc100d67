import { afterEach, describe, expect, it } from '@jest/globals';
import {
  after,
  responseLost,
  ModelCluster,
  respondWithError,
  requestLost,
  unreachable,
} from '../../../test/kafka/support/model-cluster.js';
import {
  BACKOFF_MS,
  advanceTime,
  producerFixture,
  settle,
  recordOf,
  type ProducerFixture,
} from '../../../test/kafka/support/producer-fixture.js';
import { Gate } from '../../../test/support/gate.js';
import type { KafkaSendOutcome, RecordMetadata } from './send-outcome.js';

let fixture: ProducerFixture;
let cluster: ModelCluster;
let late: RecordMetadata[];

function start(settings: Parameters<typeof producerFixture>[1] = {}): void {
  late = [];
  fixture = producerFixture(cluster, { deliveryTimeoutMs: 5000, ...settings });
}

function send(value: string): Promise<KafkaSendOutcome> {
  return fixture.producer.send(...recordOf(value), (metadata) => late.push(metadata));
}

afterEach(() => fixture.end());

describe('record deadline', () => {
  it('rejects a record queued after an in-flight one', async () => {
    cluster = new ModelCluster();
    const gate = new Gate();
    cluster.scripts.push(after(gate.opened));
    start();
    const first = send('a');
    await advanceTime(fixture.clock, 1000);
    const second = send('b');
    await advanceTime(fixture.clock, 4000);
    expect(await first).toMatchObject({ kind: 'INDETERMINATE', stage: 'DEADLINE', failureClass: 'DEADLINE_EXCEEDED' });
    await advanceTime(fixture.clock, 1000);
    expect(await second).toMatchObject({
      kind: 'REJECTED',
      stage: 'LOCAL_ADMISSION',
      failureClass: 'DEADLINE_EXCEEDED',
    });
    gate.open();
    await settle();
    expect(cluster.valuesOf('t')).toEqual(['a']);
  });

  it.each([
    ['no broker is reachable', unreachable, 'SEND', 'BROKER_UNAVAILABLE'],
    ['there are not enough replicas', respondWithError(19), 'BROKER_ACK', 'BROKER_UNAVAILABLE'],
  ])('rejects a record that was definitely not appended: %s', async (_why, script, stage, failureClass) => {
    cluster = new ModelCluster();
    cluster.behave = script;
    start();
    const outcome = send('a');
    await advanceTime(fixture.clock, 5000);
    expect(await outcome).toMatchObject({
      kind: 'REJECTED',
      stage,
      failureClass,
      retryDisposition: 'RETRY_WITHIN_BUDGET',
    });
    const tries = cluster.requests.length;
    await advanceTime(fixture.clock, 5000);
    expect(cluster.requests.length).toBe(tries);
  });

  it('does not report a failure from before the queue was idle', async () => {
    cluster = new ModelCluster();
    cluster.behave = unreachable;
    start();
    const before = send('a');
    await advanceTime(fixture.clock, 5000);
    expect(await before).toMatchObject({ failureClass: 'BROKER_UNAVAILABLE' });
    cluster.behave = () => new Promise(() => undefined);
    const inFlight = send('b');
    await settle();
    const waiting = send('c');
    await advanceTime(fixture.clock, 5000);
    expect(await inFlight).toEqual(expect.objectContaining({ kind: 'INDETERMINATE', cause: undefined }));
    expect(await waiting).toMatchObject({ kind: 'REJECTED', failureClass: 'DEADLINE_EXCEEDED' });
  });

  it('makes an in-flight record INDETERMINATE, reports its late ACK and keeps the session', async () => {
    cluster = new ModelCluster();
    const gate = new Gate();
    cluster.scripts.push(after(gate.opened));
    start();
    const outcome = send('a');
    await advanceTime(fixture.clock, 5000);
    expect(await outcome).toMatchObject({ kind: 'INDETERMINATE', stage: 'DEADLINE' });
    const next = send('b');
    await settle();
    expect(cluster.requests.length).toBe(1);
    gate.open();
    expect(await next).toMatchObject({ kind: 'ACKNOWLEDGED', metadata: { offset: 1n } });
    expect(late).toEqual([{ topic: 't', partition: 0, offset: 0n }]);
    expect(fixture.observed.late).toEqual([{ topic: 't', partition: 0, recordCount: 1 }]);
    expect(cluster.producerIds.length).toBe(1);
  });

  it('ends the session before the next send if the in-flight request gets no response', async () => {
    cluster = new ModelCluster();
    const gate = new Gate();
    cluster.scripts.push(after(gate.opened, responseLost));
    start();
    const outcome = send('a');
    await advanceTime(fixture.clock, 5000);
    const next = send('b');
    gate.open();
    expect(await next).toMatchObject({ kind: 'ACKNOWLEDGED', metadata: { offset: 1n } });
    expect((await outcome).kind).toBe('INDETERMINATE');
    expect(cluster.logOf('t').map(({ value, producerId, sequence }) => [value, producerId, sequence])).toEqual([
      ['a', 1n, 0],
      ['b', 2n, 0],
    ]);
    expect(late).toEqual([]);
  });

  it('keeps the session if the in-flight request is rejected', async () => {
    cluster = new ModelCluster();
    const gate = new Gate();
    cluster.scripts.push(after(gate.opened, respondWithError(19)));
    start();
    const outcome = send('a');
    await advanceTime(fixture.clock, 5000);
    expect((await outcome).kind).toBe('INDETERMINATE');
    gate.open();
    await advanceTime(fixture.clock, BACKOFF_MS);
    expect(await send('b')).toMatchObject({ kind: 'ACKNOWLEDGED', metadata: { offset: 0n } });
    expect(cluster.producerIds.length).toBe(1);
  });

  it('ends the retries, backoff and session of an undecided batch', async () => {
    cluster = new ModelCluster();
    cluster.behave = requestLost;
    start();
    const outcome = send('a');
    await advanceTime(fixture.clock, 5000);
    expect(await outcome).toMatchObject({ kind: 'INDETERMINATE', stage: 'DEADLINE', cause: expect.any(Error) });
    cluster.behave = (append) => append();
    expect((await send('b')).kind).toBe('ACKNOWLEDGED');
    expect(fixture.observed.sessionEnded).toEqual([{ topic: 't', partition: 0, failureClass: 'BROKER_UNAVAILABLE' }]);
    expect(cluster.valuesOf('t')).toEqual(['b']);
  });

  it('applies per record: an undecided batch is retried for the others, with a late ACK', async () => {
    cluster = new ModelCluster({ t: [-1] });
    cluster.behave = requestLost;
    start();
    const first = send('a');
    await advanceTime(fixture.clock, 2000);
    const second = send('b');
    cluster.leaders.set('t', [1]);
    await advanceTime(fixture.clock, 3000);
    expect((await first).kind).toBe('INDETERMINATE');
    cluster.behave = (append) => append();
    await advanceTime(fixture.clock, BACKOFF_MS);
    expect(await second).toMatchObject({ kind: 'ACKNOWLEDGED', metadata: { offset: 1n } });
    expect(late).toEqual([{ topic: 't', partition: 0, offset: 0n }]);
    expect(new Set(cluster.requests.map(({ batch }) => batch.toString('hex'))).size).toBe(1);
  });

  it('is maxBlockMs for an unknown topic', async () => {
    cluster = new ModelCluster({});
    start();
    const outcome = send('a');
    await advanceTime(fixture.clock, 1000);
    expect(await outcome).toMatchObject({
      kind: 'REJECTED',
      stage: 'METADATA',
      failureClass: 'DESTINATION_MISSING',
      retryDisposition: 'STOP_PROVIDER',
    });
    expect(fixture.producer.fatal).toBeUndefined();
    const second = send('b');
    await advanceTime(fixture.clock, 200);
    cluster.leaders.set('t', [1]);
    await advanceTime(fixture.clock, BACKOFF_MS);
    expect((await second).kind).toBe('ACKNOWLEDGED');
  });

  it('is maxBlockMs for an unknown partition', async () => {
    cluster = new ModelCluster();
    start();
    const outcomes = [0, 1].map(() => fixture.producer.send(...recordOf('x', { partitions: 2 })));
    await advanceTime(fixture.clock, 1000);
    expect(await Promise.all(outcomes)).toEqual([
      expect.objectContaining({ kind: 'ACKNOWLEDGED' }),
      expect.objectContaining({ kind: 'REJECTED', stage: 'METADATA', failureClass: 'TOPIC_POLICY_MISMATCH' }),
    ]);
  });

  it('rejects queued records of a deleted topic and makes sent ones INDETERMINATE', async () => {
    cluster = new ModelCluster();
    start();
    await send('a');
    cluster.leaders.delete('t');
    const outcome = send('b');
    await advanceTime(fixture.clock, 200);
    const queued = send('c');
    await advanceTime(fixture.clock, 5000);
    expect(await outcome).toMatchObject({ kind: 'INDETERMINATE' });
    expect(await queued).toMatchObject({ kind: 'REJECTED', failureClass: 'DESTINATION_MISSING' });
  });

  it('is cleared when the record settles [K127]', async () => {
    cluster = new ModelCluster();
    start();
    await Promise.all(['a', 'b', 'c'].map(send));
    await settle();
    expect(fixture.clock.waiting).toBe(0);
  });
});
