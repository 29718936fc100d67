import { afterEach, describe, expect, it } from '@jest/globals';
import {
  after,
  responseLost,
  ModelCluster,
  respondWithError,
  failAfterAppend,
  requestError,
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
import type { KafkaSendOutcome } from './send-outcome.js';

let fixture: ProducerFixture;
let cluster: ModelCluster;

function start(...options: Parameters<typeof producerFixture> extends [unknown, ...infer Rest] ? Rest : never): void {
  fixture = producerFixture(cluster, ...options);
}

function send(value: string): Promise<KafkaSendOutcome> {
  return fixture.producer.send(...recordOf(value));
}

function acknowledged(offset: number, partition = 0): KafkaSendOutcome {
  return { kind: 'ACKNOWLEDGED', metadata: { topic: 't', partition, offset: BigInt(offset) } };
}

function bytesOfRequests(): string[] {
  return cluster.requests.map(({ batch }) => batch.toString('hex'));
}

afterEach(() => fixture.end());

describe('PartitionQueue', () => {
  it('batches consecutive sends and gives each record its own offset', async () => {
    cluster = new ModelCluster();
    start();
    expect(await Promise.all(['a', 'b', 'c'].map(send))).toEqual([0, 1, 2].map((offset) => acknowledged(offset)));
    expect(cluster.requests.length).toBe(1);
    expect(await send('d')).toEqual(acknowledged(3));
    expect(cluster.valuesOf('t')).toEqual(['a', 'b', 'c', 'd']);
  });

  it('keeps one batch in flight and puts later records in the next one [K53]', async () => {
    cluster = new ModelCluster();
    const gate = new Gate();
    cluster.scripts.push(after(gate.opened));
    start();
    const first = send('a');
    await settle();
    const others = [send('b'), send('c')];
    await settle();
    expect(cluster.requests.length).toBe(1);
    gate.open();
    expect(await Promise.all([first, ...others])).toEqual([0, 1, 2].map((offset) => acknowledged(offset)));
    expect(cluster.requests.length).toBe(2);
  });

  it('resends the same bytes after a lost response and reports the original offsets [K32]', async () => {
    cluster = new ModelCluster();
    cluster.scripts.push(responseLost, responseLost);
    start();
    const outcomes = Promise.all(['a', 'b'].map(send));
    await settle();
    const queued = send('c');
    await advanceTime(fixture.clock, 2 * BACKOFF_MS);
    expect(await outcomes).toEqual([0, 1].map((offset) => acknowledged(offset)));
    expect(await queued).toEqual(acknowledged(2));
    expect(cluster.valuesOf('t')).toEqual(['a', 'b', 'c']);
    expect(new Set(bytesOfRequests().slice(0, 3)).size).toBe(1);
    expect(cluster.producerIds.length).toBe(1);
    expect(fixture.observed.request.map(({ result, isRepetition }) => [result, isRepetition])).toEqual([
      ['undecided', false],
      ['undecided', true],
      ['acknowledged', true],
      ['acknowledged', false],
    ]);
  });

  it.each([
    ['batch appended', failAfterAppend],
    ['batch not appended', respondWithError],
  ])('resends the same bytes after an error code that can follow the append: %s', async (_which, script) => {
    cluster = new ModelCluster();
    for (const code of [6, 7, 20, 56, 3, -1]) cluster.scripts.push(script(code));
    start({ deliveryTimeoutMs: 30_000 });
    const outcome = send('a');
    await advanceTime(fixture.clock, 6 * BACKOFF_MS);
    expect(await outcome).toEqual(acknowledged(0));
    expect(cluster.valuesOf('t')).toEqual(['a']);
    expect(new Set(bytesOfRequests()).size).toBe(1);
  });

  it('rebuilds a batch that was definitely not appended, adding newer records', async () => {
    cluster = new ModelCluster();
    cluster.scripts.push(respondWithError(19), unreachable);
    start();
    const first = send('a');
    await settle();
    const second = send('b');
    await advanceTime(fixture.clock, 2 * BACKOFF_MS);
    expect([await first, await second]).toEqual([0, 1].map((offset) => acknowledged(offset)));
    expect(fixture.observed.request.map(({ recordCount, result }) => [recordCount, result])).toEqual([
      [1, 'refused'],
      [2, 'refused'],
      [2, 'acknowledged'],
    ]);
    expect(cluster.logOf('t').map(({ sequence }) => sequence)).toEqual([0, 1]);
  });

  it('requeues rejected records ahead of newer ones', async () => {
    cluster = new ModelCluster();
    const gate = new Gate();
    cluster.scripts.push(after(gate.opened, respondWithError(19)));
    start();
    const outcomes = [send('a'), send('b')];
    await settle();
    outcomes.push(send('c'));
    gate.open();
    await advanceTime(fixture.clock, BACKOFF_MS);
    expect(await Promise.all(outcomes)).toEqual([0, 1, 2].map((offset) => acknowledged(offset)));
  });

  it('sends the same bytes to a new leader', async () => {
    cluster = new ModelCluster();
    start();
    await send('a');
    cluster.leaders.set('t', [2]);
    const outcome = send('b');
    await advanceTime(fixture.clock, BACKOFF_MS);
    expect(await outcome).toEqual(acknowledged(1));
    expect(cluster.requests.map(({ leaderId }) => leaderId)).toEqual([1, 1, 2]);
    expect(bytesOfRequests()[1]).toBe(bytesOfRequests()[2]);
  });

  it('waits for a leader, with or without an undecided batch', async () => {
    cluster = new ModelCluster({ t: [-1] });
    start();
    const first = send('a');
    await advanceTime(fixture.clock, 500);
    cluster.leaders.set('t', [1]);
    await advanceTime(fixture.clock, BACKOFF_MS);
    expect(await first).toEqual(acknowledged(0));
    cluster.scripts.push(responseLost);
    const second = send('b');
    await settle();
    cluster.leaders.set('t', [-1]);
    await advanceTime(fixture.clock, 2000);
    expect(cluster.requests.length).toBe(2);
    cluster.leaders.set('t', [3]);
    await advanceTime(fixture.clock, BACKOFF_MS);
    expect(await second).toEqual(acknowledged(1));
  });

  it('splits an oversized batch and rejects an oversized record', async () => {
    cluster = new ModelCluster();
    cluster.behave = (append, request) =>
      request.batch.length > 200 ? respondWithError(10)(append, request) : append();
    start();
    const outcomes = await Promise.all(['a', 'b'.repeat(200), 'c'].map(send));
    expect(outcomes).toEqual([
      acknowledged(0),
      expect.objectContaining({
        kind: 'REJECTED',
        stage: 'BROKER_ACK',
        failureClass: 'RECORD_TOO_LARGE',
        retryDisposition: 'NO_RETRY',
      }),
      acknowledged(1),
    ]);
    expect(cluster.producerIds.length).toBe(1);
  });

  it('splits an invalid batch so that one bad record does not fail the others', async () => {
    cluster = new ModelCluster();
    cluster.behave = (append, request) =>
      request.batch.includes('bad') ? respondWithError(87)(append, request) : append();
    start();
    expect(await Promise.all(['a', 'bad', 'c'].map(send))).toEqual([
      acknowledged(0),
      expect.objectContaining({
        kind: 'REJECTED',
        failureClass: 'TOPIC_POLICY_MISMATCH',
        retryDisposition: 'STOP_PROVIDER',
      }),
      acknowledged(1),
    ]);
    cluster.scripts.push(requestLost);
    const undecided = Promise.all(['d', 'bad'].map(send));
    await advanceTime(fixture.clock, BACKOFF_MS);
    const again = expect.objectContaining({ kind: 'INDETERMINATE', retryDisposition: 'RETRY_WITHIN_BUDGET' });
    expect(await undecided).toEqual([again, again]);
  });

  it('opens a new session if the broker no longer knows the old one', async () => {
    cluster = new ModelCluster();
    start();
    await send('a');
    cluster.scripts.push(respondWithError(59));
    const outcome = send('b');
    await advanceTime(fixture.clock, BACKOFF_MS);
    expect(await outcome).toEqual(acknowledged(1));
    expect(cluster.producerIds).toEqual([1n, 2n]);
    expect(cluster.logOf('t').map(({ sequence }) => sequence)).toEqual([0, 0]);
  });

  it('renews the session before the sequence overflows', async () => {
    cluster = new ModelCluster();
    start({}, { lastSequence: 100_001 });
    for (const value of ['a', 'b', 'c', 'd', 'e']) await send(value);
    expect(cluster.logOf('t').map(({ producerId, sequence }) => [producerId, sequence])).toEqual([
      [1n, 0],
      [1n, 1],
      [1n, 2],
      [2n, 0],
      [2n, 1],
    ]);
  });

  it('discards an idle session', async () => {
    cluster = new ModelCluster();
    start({}, { sessionIdleMs: 60_000 });
    await send('a');
    await settle();
    await advanceTime(fixture.clock, 59_000, 1000);
    await send('b');
    await settle();
    await advanceTime(fixture.clock, 60_000, 1000);
    await send('c');
    expect(cluster.logOf('t').map(({ producerId }) => producerId)).toEqual([1n, 1n, 2n]);
  });

  it('retries opening a session', async () => {
    cluster = new ModelCluster();
    let asked = 0;
    cluster.onOpenSession = () => {
      asked += 1;
      if (asked < 3) throw requestError('BROKER_ERROR', true, 14);
    };
    start();
    const outcome = send('a');
    await advanceTime(fixture.clock, 2 * BACKOFF_MS);
    expect(await outcome).toEqual(acknowledged(0));
  });

  it('increases the backoff after each consecutive failure, up to the maximum [K126]', async () => {
    cluster = new ModelCluster();
    cluster.behave = unreachable;
    start();
    const outcome = send('a');
    await advanceTime(fixture.clock, 5000);
    const waits = fixture.clock.asked.filter((ms) => ms < 1200 && ms !== 1000);
    for (const [place, ms] of [100, 200, 400, 800].entries()) {
      expect(waits[place]).toBeGreaterThanOrEqual(ms);
      expect(waits[place]).toBeLessThanOrEqual(ms * 1.1);
    }
    cluster.behave = (append) => append();
    await advanceTime(fixture.clock, BACKOFF_MS);
    expect(await outcome).toEqual(acknowledged(0));
  });

  it('waits for lingerMs or until a batch is full', async () => {
    cluster = new ModelCluster();
    start({ lingerMs: 20, batchMaxBytes: 1000 });
    const outcomes = [send('a')];
    await settle();
    outcomes.push(send('b'));
    await settle();
    expect(cluster.requests.length).toBe(0);
    fixture.clock.advance(20);
    await Promise.all(outcomes);
    expect(cluster.requests.length).toBe(1);
    await Promise.all(['c'.repeat(400), 'd'.repeat(400)].map(send));
    expect(cluster.requests.length).toBeGreaterThan(1);
  });

  it('keeps each batch within the batch and request limits', async () => {
    cluster = new ModelCluster();
    start({ batchMaxBytes: 2000, maxRequestBytes: 1500 });
    await Promise.all(Array.from({ length: 50 }, (_, place) => send('x'.repeat(place * 20))));
    const sizes = cluster.requests.map(({ batch }) => batch.length);
    expect(Math.max(...sizes)).toBeLessThanOrEqual(1500 - 256 - 1);
    expect(Math.max(...sizes)).toBeGreaterThan(1100);
    expect(cluster.valuesOf('t').length).toBe(50);
  });

  it('stops the producer and settles every record after an internal error', async () => {
    cluster = new ModelCluster();
    cluster.scripts.push(() => Promise.reject(new TypeError('a bug')));
    start();
    const outcomes = [send('a')];
    await settle();
    outcomes.push(send('b'));
    expect(await Promise.all(outcomes)).toEqual([
      expect.objectContaining({ kind: 'INDETERMINATE', stage: 'PROVIDER' }),
      expect.objectContaining({ kind: 'REJECTED', stage: 'PROVIDER' }),
    ]);
    expect(fixture.producer.fatal).toMatchObject({ retryDisposition: 'STOP_PROVIDER', cause: expect.any(TypeError) });
  });

  it('uses a separate session for each partition', async () => {
    cluster = new ModelCluster({ t: [1, 2] });
    start();
    const keyed = (key: string): Promise<KafkaSendOutcome> =>
      fixture.producer.send(...recordOf(key, { key, partitions: 2 }));
    await Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map(keyed));
    cluster.scripts.push(requestLost);
    expect(cluster.producerIds.length).toBe(2);
    expect(cluster.logOf('t', 0)[0]?.producerId).not.toBe(cluster.logOf('t', 1)[0]?.producerId);
  });
});
