import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from '@jest/globals';
import type { KafkaSendOutcome, RecordMetadata } from '../../src/kafka/producer/index.js';
import type { ProduceAnswer, ProduceRequest } from '../../src/kafka/protocol/index.js';
import { ModelCluster, respondWithError, requestError } from '../kafka/support/model-cluster.js';
import { producerFixture, recordOf, type ProducerFixture } from '../kafka/support/producer-fixture.js';
import * as fc from '../support/fast-check.js';

const PARTITIONS = 3;
const DELIVERY_MS = 3000;

/** The fault injected into one produce request. */
type Fault =
  | { readonly kind: 'none' | 'unreachable' | 'request lost' | 'response lost' }
  /** The leader reads the request after the client has timed out. */
  | { readonly kind: 'appended afterwards'; readonly requestsLater: number }
  | { readonly kind: 'slow' | 'times out before' | 'times out after'; readonly ms: number }
  | { readonly kind: 'rejected' | 'rejected after the append'; readonly code: number; readonly ms: number }
  | { readonly kind: 'too large'; readonly bytes: number }
  | { readonly kind: 'throttled'; readonly ms: number };

const ms = fc.constantFrom(20, 200, 1000, 4000);

function rejections(kind: 'rejected' | 'rejected after the append', ...codes: number[]): fc.Arbitrary<Fault> {
  return fc.record({ kind: fc.constant(kind), code: fc.constantFrom(...codes), ms: fc.constantFrom(0, 200, 4000) });
}

const fault: fc.Arbitrary<Fault> = fc.oneof(
  { weight: 4, arbitrary: fc.constant<Fault>({ kind: 'none' }) },
  fc.constantFrom<Fault>({ kind: 'unreachable' }, { kind: 'request lost' }, { kind: 'response lost' }),
  fc.integer({ min: 1, max: 8 }).map((requestsLater): Fault => ({ kind: 'appended afterwards', requestsLater })),
  fc
    .tuple(fc.constantFrom('slow', 'times out before', 'times out after'), ms)
    .map(([kind, time]) => ({ kind, ms: time }) as Fault),
  rejections('rejected', 19, 2, 87, 59),
  rejections('rejected', 3, 6, 7, 20, 56, -1),
  rejections('rejected after the append', 3, 6, 7, 20, 56, -1, 9999),
  fc.constant<Fault>({ kind: 'too large', bytes: 250 }),
  ms.map((time): Fault => ({ kind: 'throttled', ms: time })),
);

type Step =
  | { readonly kind: 'send'; readonly key: number | null; readonly size: number }
  | { readonly kind: 'pass'; readonly ms: number }
  | { readonly kind: 'move'; readonly partition: number; readonly leaderId: number }
  | { readonly kind: 'resend' };

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({ kind: fc.constant('send' as const), key: fc.option(fc.nat(5)), size: fc.nat(200) }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant('pass' as const), ms: fc.constantFrom(0, 20, 150, 700, 2500) }),
  },
  fc.record({
    kind: fc.constant('move' as const),
    partition: fc.nat(PARTITIONS - 1),
    leaderId: fc.constantFrom(-1, 1, 2, 3),
  }),
  fc.constant<Step>({ kind: 'resend' }),
);

/** A record as its sender sees it. A resend has the same value. */
interface Sent {
  readonly value: string;
  readonly key: string | null;
  outcomes: KafkaSendOutcome[];
  late: RecordMetadata[];
}

class Run {
  readonly cluster = new ModelCluster({ t: [1, 2, 3] });
  readonly fixture: ProducerFixture = producerFixture(this.cluster, {
    deliveryTimeoutMs: DELIVERY_MS,
    maxInFlightRequests: 2,
    batchMaxBytes: 1000,
    bufferMaxBytes: 3000,
    lingerMs: 0,
  });
  readonly sent: Sent[] = [];
  /** Every send, in order. */
  readonly sends: { readonly sent: Sent; outcome?: KafkaSendOutcome; late?: RecordMetadata }[] = [];
  private readonly afterwards: { readonly request: ProduceRequest; atRequest: number }[] = [];

  constructor(private readonly faults: Fault[]) {
    this.cluster.behave = (append, request) => this.produce(append, request);
  }

  send(sent: Sent): void {
    const entry: Run['sends'][number] = { sent };
    this.sends.push(entry);
    const record = recordOf(sent.value, { key: sent.key, partitions: PARTITIONS });
    const onLate = (metadata: RecordMetadata): void => {
      expect(entry.late).toBeUndefined();
      entry.late = metadata;
    };
    void this.await(entry, this.fixture.producer.send(...record, onLate));
  }

  private async await(entry: Run['sends'][number], outcome: Promise<KafkaSendOutcome>): Promise<void> {
    entry.outcome = await outcome;
    entry.sent.outcomes.push(entry.outcome);
  }

  async apply(next: Step): Promise<void> {
    if (next.kind === 'send') {
      const sent: Sent = {
        value: `${this.sent.length}${'.'.repeat(next.size)}`,
        key: next.key === null ? null : `key-${next.key}`,
        outcomes: [],
        late: [],
      };
      this.sent.push(sent);
      this.send(sent);
    } else if (next.kind === 'move') {
      (this.cluster.leaders.get('t') as number[])[next.partition] = next.leaderId;
    } else if (next.kind === 'resend') {
      const open = this.sent.find(({ outcomes }) => outcomes.at(-1)?.kind === 'INDETERMINATE');
      if (open !== undefined) this.send(open);
    } else {
      await this.advance(next.ms);
    }
    await setImmediate();
  }

  async advance(time: number): Promise<void> {
    for (let passed = 0; passed < time; passed += 50) {
      this.fixture.clock.advance(Math.min(50, time - passed));
      for (let turn = 0; turn < 4; turn += 1) await setImmediate();
    }
  }

  /** Advances the clock until the promise resolves. */
  async until<T>(promise: Promise<T>): Promise<T> {
    const results: T[] = [];
    void promise.then((value) => results.push(value));
    while (results.length === 0) await this.advance(50);
    return promise;
  }

  /** Stops injecting faults and advances the clock until every send has an outcome. */
  async heal(): Promise<void> {
    this.faults.length = 0;
    this.cluster.leaders.set('t', [1, 2, 3]);
    await this.advance(1000 + DELIVERY_MS + 5000);
    for (const { request } of this.afterwards) this.cluster.append(request);
  }

  private async produce(append: () => ProduceAnswer, request: ProduceRequest): Promise<ProduceAnswer> {
    for (const late of this.afterwards.filter(({ atRequest }) => atRequest <= this.cluster.requests.length)) {
      this.cluster.append(late.request);
      late.atRequest = Number.POSITIVE_INFINITY;
    }
    const { clock } = this.fixture;
    const next = this.faults.shift() ?? { kind: 'none' };
    const signal = new AbortController().signal;
    switch (next.kind) {
      case 'none':
        return append();
      case 'unreachable':
        throw requestError('UNREACHABLE', false);
      case 'request lost':
        throw requestError('CONNECTION_LOST', true);
      case 'response lost':
        append();
        throw requestError('CONNECTION_LOST', true);
      case 'appended afterwards':
        this.afterwards.push({ request, atRequest: this.cluster.requests.length + next.requestsLater });
        throw requestError('REQUEST_TIMED_OUT', true);
      case 'slow':
        await clock.sleep(next.ms, signal);
        return append();
      case 'times out before':
        await clock.sleep(next.ms, signal);
        throw requestError('REQUEST_TIMED_OUT', true);
      case 'times out after':
        append();
        await clock.sleep(next.ms, signal);
        throw requestError('REQUEST_TIMED_OUT', true);
      case 'rejected':
        await clock.sleep(next.ms, signal);
        return respondWithError(next.code)(append, request);
      case 'rejected after the append':
        append();
        await clock.sleep(next.ms, signal);
        return respondWithError(next.code)(append, request);
      case 'too large':
        return request.batch.length > next.bytes ? respondWithError(10)(append, request) : append();
      case 'throttled':
        return { ...append(), throttleTimeMs: next.ms };
    }
  }
}

describe('a Kafka producer', () => {
  it('reports correct offsets, order and delivery certainty under any faults', async () => {
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 1, maxLength: 60 }),
        fc.array(fault, { maxLength: 60 }),
        async (steps, faults) => {
          const run = new Run([...faults]);
          for (const next of steps) await run.apply(next);
          await run.heal();
          const { cluster, sends, sent, fixture } = run;
          expect(sends.every(({ outcome }) => outcome !== undefined)).toBe(true);
          expect([fixture.producer.bufferedBytes, fixture.producer.inFlight]).toEqual([0, 0]);
          expect(fixture.producer.fatal).toBeUndefined();

          const logs = Array.from({ length: PARTITIONS }, (_, partition) => cluster.logOf('t', partition));
          const countOf = (value: string): number => logs.flat().filter((record) => record.value === value).length;
          const lastOffsets = new Map<number, bigint>();
          for (const { sent: of, outcome, late } of sends) {
            const metadata = outcome?.kind === 'ACKNOWLEDGED' ? outcome.metadata : late;
            if (late !== undefined) expect(outcome?.kind).toBe('INDETERMINATE');
            if (metadata === undefined) continue;
            // The record is at its reported offset, after everything sent to the partition earlier.
            expect(logs[metadata.partition]?.[Number(metadata.offset)]).toMatchObject({ value: of.value, key: of.key });
            expect(metadata.offset > (lastOffsets.get(metadata.partition) ?? -1n)).toBe(true);
            lastOffsets.set(metadata.partition, metadata.offset);
          }
          for (const { value, outcomes } of sent) {
            const most = outcomes.filter(({ kind }) => kind !== 'REJECTED').length;
            const least = outcomes.filter(({ kind }) => kind === 'ACKNOWLEDGED').length;
            expect(countOf(value)).toBeLessThanOrEqual(most);
            expect(countOf(value)).toBeGreaterThanOrEqual(least);
          }
          await fixture.end();
        },
      ),
      { numRuns: 300 },
    );
  });

  it('keeps sendInOrder records in order when resending from the first unacknowledged one [K49]', async () => {
    const place = fc.record({ key: fc.nat(5), size: fc.nat(200) });
    await fc.assert(
      fc.property(
        fc.array(place, { minLength: 1, maxLength: 40 }),
        fc.array(fault, { maxLength: 60 }),
        async (places, faults) => {
          const run = new Run([...faults]);
          const { cluster, fixture } = run;
          const values = places.map(({ size }, index) => `${index}${'.'.repeat(size)}`);
          const to = { topic: 't', partitions: PARTITIONS };
          const records = places.map(({ key }, index) => recordOf(values[index] ?? '', { key: `key-${key}` })[1]);
          const rejected = new Set<number>();
          for (let next = 0; next < records.length;) {
            const outcomes = await run.until(fixture.producer.sendInOrder(to, records.slice(next)));
            const failure = outcomes.find(({ kind }) => kind !== 'ACKNOWLEDGED');
            next += failure === undefined ? outcomes.length : outcomes.indexOf(failure);
            if (failure?.kind === 'REJECTED' && failure.retryDisposition === 'NO_RETRY') rejected.add(next++);
          }
          await run.heal();

          for (let partition = 0; partition < PARTITIONS; partition += 1) {
            const log = cluster.valuesOf('t', partition).map((value) => values.indexOf(value));
            const firsts = [...new Set(log)];
            expect(firsts).toEqual(firsts.toSorted((one, other) => one - other));
          }
          const stored = new Set([0, 1, 2].flatMap((partition) => cluster.valuesOf('t', partition)));
          expect(values.filter((value, index) => !stored.has(value) && !rejected.has(index))).toEqual([]);
          expect([fixture.producer.bufferedBytes, fixture.producer.inFlight]).toEqual([0, 0]);
          await fixture.end();
        },
      ),
      { numRuns: 300 },
    );
  });
});
