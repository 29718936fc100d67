import { getEventListeners } from 'node:events';
import { describe, expect, it } from '@jest/globals';
import { batchVerdictsOf, verdictOf } from '../../broker/dispatcher/index.js';
import { Host, KafkaTarget, type DeliveryTarget, type ConsumerReply } from '../../foundation/core/index.js';
import {
  FailureClass,
  FailureStage,
  RetryDisposition,
  type PublicationOutcome,
} from '../../foundation/publication/index.js';
import type { KafkaRecord } from '../protocol/index.js';
import type { KafkaPublisher } from '../publisher/index.js';
import type { DestinationSettings } from '../settings/index.js';
import { KafkaConsumerClient } from './index.js';

const TARGET = KafkaTarget.of('kafka:orders');
const RECEIPT = {
  providerId: 'kafka',
  logicalDestinationId: 'orders',
  providerGeneration: '1',
  ackObservedAt: new Date(0),
};
const ACKNOWLEDGED: PublicationOutcome = {
  kind: 'ACKNOWLEDGED',
  receipt: { ...RECEIPT, providerRecordReference: 'orders-0@0' },
};
const MISROUTED: PublicationOutcome = {
  kind: 'ACKNOWLEDGED_MISMATCH',
  receipt: { ...RECEIPT, providerRecordReference: 'bills-0@0' },
};
const TOO_LARGE: PublicationOutcome = {
  kind: 'REJECTED',
  failure: {
    stage: FailureStage.LOCAL_ADMISSION,
    failureClass: FailureClass.RECORD_TOO_LARGE,
    retryDisposition: RetryDisposition.NO_RETRY,
    providerGeneration: '1',
  },
};
const UNKNOWN: PublicationOutcome = {
  kind: 'INDETERMINATE',
  failure: {
    stage: FailureStage.DEADLINE,
    failureClass: FailureClass.DEADLINE_EXCEEDED,
    retryDisposition: RetryDisposition.RETRY_WITHIN_BUDGET,
    providerGeneration: '1',
  },
};
const STOPPED: PublicationOutcome = {
  kind: 'REJECTED',
  failure: {
    stage: FailureStage.SEND,
    failureClass: FailureClass.UNAUTHORIZED,
    retryDisposition: RetryDisposition.STOP_PROVIDER,
    providerGeneration: '1',
  },
};

/** Returns scripted outcomes and records what was sent. */
class ScriptedPublisher implements Pick<KafkaPublisher, 'destinationNamed' | 'sendInOrder'> {
  readonly sent: { readonly destination: string; readonly records: readonly KafkaRecord[] }[] = [];

  constructor(private readonly outcomes: readonly PublicationOutcome[] | 'never') {}

  destinationNamed(logicalDestinationId: string): DestinationSettings | undefined {
    return logicalDestinationId === 'orders' ? ({ logicalDestinationId } as DestinationSettings) : undefined;
  }

  sendInOrder(
    destination: DestinationSettings,
    records: readonly KafkaRecord[],
  ): Promise<readonly PublicationOutcome[]> {
    this.sent.push({ destination: destination.logicalDestinationId, records });
    return this.outcomes === 'never' ? new Promise(() => undefined) : Promise.resolve(this.outcomes);
  }
}

function post(
  client: KafkaConsumerClient,
  body: string,
  { path = '/messages', host = TARGET as DeliveryTarget, signal = new AbortController().signal, mark = {} } = {},
): Promise<ConsumerReply> {
  const headers = { 'mmmq-topic': 'order.created', 'mmmq-offset': '41', ...mark };
  return client.post({ host, path, headers, body: Buffer.from(body), timeoutMs: 1, maxAnswerBytes: 1, signal });
}

function textsOf({ key, value, headers, timestampMs }: KafkaRecord | undefined = {} as KafkaRecord): object {
  return {
    key: key?.toString() ?? null,
    value: value.toString(),
    headers: headers.map(([name, text]) => [name, text.toString()]),
    timestampMs,
  };
}

describe('KafkaConsumerClient', () => {
  it('sends the stored content under the message key, with the other fields as headers', async () => {
    const publisher = new ScriptedPublisher([ACKNOWLEDGED]);
    const beforeMs = Date.now();
    const stored =
      '{"topic":"order.created","content":{"total": 1.0, ' +
      '"é":"\\u00e9"},"id":"order-7","key":"customer-1",' +
      '"headers":{"region":"eu"},"traceparent":"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",' +
      '"timestamp":1700000000123}';
    expect(verdictOf(await post(new KafkaConsumerClient(publisher), stored))).toEqual({ kind: 'ack' });
    expect(publisher.sent.map(({ destination }) => destination)).toEqual(['orders']);
    expect(textsOf(publisher.sent[0]?.records[0])).toEqual({
      key: 'customer-1',
      value: '{"total": 1.0, "é":"\\u00e9"}',
      headers: [
        ['mmmq-topic', 'order.created'],
        ['mmmq-offset', '41'],
        ['mmmq-message-id', 'order-7'],
        ['mmmq-timestamp', '1700000000123'],
        ['region', 'eu'],
        ['traceparent', '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01'],
      ],
      timestampMs: expect.any(Number),
    });
    expect(publisher.sent[0]?.records[0]?.timestampMs).toBeGreaterThanOrEqual(beforeMs);
  });

  it.each(['mmmq-redrive', 'mmmq-replay'])('passes the header %s on', async (name) => {
    const publisher = new ScriptedPublisher([ACKNOWLEDGED]);
    await post(new KafkaConsumerClient(publisher), '{"content":1}', { mark: { [name]: 'job-1' } });
    expect(publisher.sent[0]?.records[0]?.headers).toContainEqual([name, 'job-1']);
  });

  it.each(['not JSON', '[1]'])('sends the foreign payload %s unchanged, keyed by topic', async (stored) => {
    const publisher = new ScriptedPublisher([ACKNOWLEDGED]);
    await post(new KafkaConsumerClient(publisher), stored);
    expect(textsOf(publisher.sent[0]?.records[0])).toMatchObject({ key: 'order.created', value: stored });
  });

  it.each([
    [
      'a NACK without retry',
      'a record that Kafka will never accept',
      TOO_LARGE,
      { kind: 'nack', retry: false, reason: 'Kafka: REJECTED, RECORD_TOO_LARGE at LOCAL_ADMISSION' },
    ],
    [
      'a failure',
      'an indeterminate record',
      UNKNOWN,
      { kind: 'improper', reason: 'Kafka: INDETERMINATE, DEADLINE_EXCEEDED at DEADLINE' },
    ],
    ['a failure', 'a misrouted record', MISROUTED, { kind: 'improper', reason: 'Kafka: ACKNOWLEDGED_MISMATCH' }],
    [
      'a failure',
      'a missing Write permission',
      STOPPED,
      { kind: 'improper', reason: 'Kafka: REJECTED, UNAUTHORIZED at SEND' },
    ],
  ])('returns %s for %s', async (_verdict, _what, outcome, expected) => {
    const reply = await post(new KafkaConsumerClient(new ScriptedPublisher([outcome])), '{"content":1}');
    expect(verdictOf(reply)).toMatchObject(expected);
  });

  it.each([
    ['a whole batch', [ACKNOWLEDGED, ACKNOWLEDGED, ACKNOWLEDGED], { acks: 3 }],
    ['the records before an indeterminate one', [ACKNOWLEDGED, UNKNOWN, ACKNOWLEDGED], { acks: 1 }],
    [
      'the records before a rejected one',
      [ACKNOWLEDGED, ACKNOWLEDGED, TOO_LARGE],
      { acks: 2, other: { kind: 'nack', retry: false } },
    ],
    [
      'nothing if the first record is indeterminate',
      [UNKNOWN, ACKNOWLEDGED, ACKNOWLEDGED],
      { acks: 0, other: { kind: 'improper' } },
    ],
  ])('acknowledges %s', async (_what, outcomes, expected) => {
    const publisher = new ScriptedPublisher(outcomes);
    const reply = await post(new KafkaConsumerClient(publisher), '[{"content":1},"no \\"message\\"",{"content":3}]', {
      path: '/messages/batch',
    });
    expect(batchVerdictsOf(reply, 3, 0)).toMatchObject(expected);
    expect(publisher.sent[0]?.records.map((record) => record.value.toString())).toEqual(['1', 'no "message"', '3']);
    expect(publisher.sent[0]?.records.map(({ headers }) => headers[1]?.[1].toString())).toEqual(['41', '42', '43']);
  });

  it('ends an attempt on broker shutdown and removes its abort listener', async () => {
    const client = new KafkaConsumerClient(new ScriptedPublisher('never'));
    const stopping = new AbortController();
    const reply = post(client, '{"content":1}', { signal: stopping.signal });
    stopping.abort();
    expect(await reply).toEqual({
      kind: 'failure',
      failureCause: { kind: 'other' },
      reason: 'the broker shut down before Kafka acknowledged the message',
    });
    expect(getEventListeners(stopping.signal, 'abort')).toHaveLength(0);
  });

  it('reaches configured destinations only, and no HTTP host', async () => {
    const publisher = new ScriptedPublisher([]);
    const client = new KafkaConsumerClient(publisher);
    expect(client.reaches(TARGET)).toBe(true);
    expect(client.reaches(KafkaTarget.of('kafka:payments'))).toBe(false);
    expect(client.reaches(Host.of('http://localhost:8081'))).toBe(false);
    const host = Host.of('http://localhost:8081');
    expect(await post(client, '{}', { host })).toEqual({
      kind: 'failure',
      failureCause: { kind: 'other' },
      reason: 'http://localhost:8081 is not a Kafka destination',
    });
  });
});
