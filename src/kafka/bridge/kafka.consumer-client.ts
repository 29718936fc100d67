import { untilAborted } from '../../foundation/common/async/index.js';
import { jsonElements } from '../../foundation/common/json/index.js';
import {
  Acknowledgement,
  KafkaTarget,
  settingsError,
  type DeliveryTarget,
  type ConsumerClient,
  type ConsumerReply,
  type ConsumerRequest,
} from '../../foundation/core/index.js';
import {
  FailureClass,
  FailureStage,
  PublicationKind,
  RetryDisposition,
  type PublicationOutcome,
} from '../../foundation/publication/index.js';
import type { SendFailure } from '../producer/index.js';
import type { KafkaRecord } from '../protocol/index.js';
import type { KafkaPublisher } from '../publisher/index.js';
import { bridgedRecordOf } from './bridged-record.js';

const STATUS_OK = 200;
const QUOTE = 0x22;
const ACK = { acknowledgement: Acknowledgement.ACK } as const;
const ABANDONED = 'the broker shut down before Kafka acknowledged the message';

/**
 * Delivers a dispatcher's messages to a Kafka topic. It responds like a consumer, so ordering, checkpoints and dead
 * letters work as for any dispatcher. A Kafka acknowledgement is an ACK. A record that is too large for its
 * destination is a NACK without retry. Anything else, including a refusal by the topic's policy, is a delivery failure,
 * and the message is redelivered.
 *
 * An attempt uses the producer's own finite deadline, because a record abandoned earlier might still be appended.
 */
export class KafkaConsumerClient implements ConsumerClient {
  /** @param publisher not closed by this client; its owner (such as `KafkaModule`) closes it */
  constructor(private readonly publisher: Pick<KafkaPublisher, 'destinationNamed' | 'sendInOrder'>) {}

  /** @throws {MmmqError} if the destination is compacted */
  reaches(target: DeliveryTarget): boolean {
    const destination = target instanceof KafkaTarget ? this.publisher.destinationNamed(target.destination) : undefined;
    if (destination?.compaction === undefined) return destination !== undefined;
    throw settingsError(
      `a dispatcher cannot deliver to ${target}, because that destination has compaction and Kafka would remove ` +
        'messages; use a destination without compaction',
    );
  }

  async post(request: ConsumerRequest): Promise<ConsumerReply> {
    const { host, signal } = request;
    const destination = host instanceof KafkaTarget ? this.publisher.destinationNamed(host.destination) : undefined;
    if (destination === undefined) return failure(`${host} is not a Kafka destination`);
    const isBatch = request.path.endsWith('/batch');
    const outcomes = await untilAborted(this.publisher.sendInOrder(destination, recordsOf(request, isBatch)), signal);
    return outcomes === undefined ? failure(ABANDONED) : replyOf(outcomes, isBatch);
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

function recordsOf({ body, headers }: ConsumerRequest, isBatch: boolean): readonly KafkaRecord[] {
  const topic = headers['mmmq-topic'] ?? '';
  const first = Number(headers['mmmq-offset']);
  const payloads = isBatch ? (jsonElements(body) ?? []).map(storedBytes) : [body];
  const marks = Object.entries(headers).filter(([name]) => name === 'mmmq-redrive' || name === 'mmmq-replay');
  return payloads.map((payload, index) => bridgedRecordOf(payload, { topic, offset: first + index, marks }));
}

/** In a batch, a payload that is not JSON is encoded as a string. */
function storedBytes(element: Buffer): Buffer {
  return element[0] === QUOTE ? Buffer.from(JSON.parse(element.toString()) as string) : element;
}

/** The topic checks do not cover every policy, so only the broker's error tells an operator what to change. */
function detailOf({ failureClass, stage, cause }: SendFailure): string {
  const isPolicy = failureClass === FailureClass.TOPIC_POLICY_MISMATCH && stage === FailureStage.BROKER_ACK;
  return `${failureClass} at ${stage}${isPolicy && cause instanceof Error ? `: ${cause.message}` : ''}`;
}

/** Messages after the first unacknowledged one get no verdict, so they are redelivered with it. */
function replyOf(outcomes: readonly PublicationOutcome[], isBatch: boolean): ConsumerReply {
  const other = outcomes.find(({ kind }) => kind !== PublicationKind.ACKNOWLEDGED);
  const verdicts: object[] = Array.from(
    { length: other === undefined ? outcomes.length : outcomes.indexOf(other) },
    () => ACK,
  );
  if (other !== undefined) {
    const detail = 'failure' in other ? `, ${detailOf(other.failure)}` : '';
    const reason = `Kafka: ${other.kind}${detail}`;
    const isFinal =
      other.kind === PublicationKind.REJECTED && other.failure.retryDisposition === RetryDisposition.NO_RETRY;
    if (isFinal) verdicts.push({ acknowledgement: Acknowledgement.NACK, retry: false, reason });
    else if (verdicts.length === 0) return failure(reason);
  }
  return { kind: 'answer', status: STATUS_OK, body: Buffer.from(JSON.stringify(isBatch ? verdicts : verdicts[0])) };
}

function failure(reason: string): ConsumerReply {
  return { kind: 'failure', reason, failureCause: { kind: 'other' } };
}
