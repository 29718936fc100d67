import { ErrorCode, MmmqError } from '../../../core/index.js';
import { deleteRecords } from '../../../kafka/admin/index.js';
import type { FetchOptions, FetchResult, PartitionLeader } from '../../../kafka/fetch/index.js';
import {
  BATCH_HEADER_BYTES,
  brokerError,
  encodeBatch,
  KafkaCode,
  kafkaCodeOf,
  recordBytes,
  type EncodedRecord,
  type ProducerSession,
  type TopicPartition,
} from '../../../kafka/protocol/index.js';
import { REQUEST_TIMEOUT_MS, type ClusterClient } from './cluster-client.js';

/** Fits Kafka's default `max.message.bytes`. A read of one record fetches its whole batch. */
const BATCH_MAX_BYTES = 1_000_000;
const MAX_SEQUENCE = 2 ** 31 - 1;
/** OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_PRODUCER_EPOCH and UNKNOWN_PRODUCER_ID: the batch was not stored. */
const SESSION_CODES: ReadonlySet<number | undefined> = new Set([45, 47, 59]);
/** The slowest transfer that a write waits for: 1 MB/s. */
const BYTES_PER_MS = 1000;

/** Splits records that have one timestamp into batches. A record above the limit forms its own. */
export function batchesOf(records: readonly EncodedRecord[]): EncodedRecord[][] {
  const batches: EncodedRecord[][] = [];
  let batch: EncodedRecord[] = [];
  let bytes = Infinity;
  for (const record of records) {
    const size = recordBytes(record, batch.length, 0);
    if (bytes + size > BATCH_MAX_BYTES) {
      batches.push((batch = []));
      bytes = BATCH_HEADER_BYTES;
    }
    batch.push(record);
    bytes += size;
  }
  return batches;
}

/**
 * The only partition of a Kafka topic, in Kafka's offsets. It is tied to the topic's id, so that a topic of the same
 * name is not mistaken for it. Except for `write`, each method is one attempt.
 */
export class KafkaPartition {
  /** Set while the topic is known to be deleted or replaced. */
  loss: string | undefined;
  private readonly target: TopicPartition;
  private session: ProducerSession | undefined;
  /** Undefined if the session must not be used again. */
  private sequence: number | undefined;

  constructor(
    private readonly client: ClusterClient,
    readonly topic: string,
    readonly topicId: string,
  ) {
    this.target = { topic, partition: 0 };
  }

  async fetch(offset: number, options: FetchOptions): Promise<FetchResult> {
    await this.leader();
    return this.client.reader.fetch({ ...this.target, offset }, options);
  }

  async offsetOf(query: 'earliest' | 'latest'): Promise<number> {
    await this.leader();
    return this.client.reader.offsetOf(this.target, query);
  }

  /** @returns the first offset afterwards */
  deleteBelow(offset: number): Promise<number> {
    return this.atLeader((leader) => deleteRecords(this.client.transport, leader, this.target, offset));
  }

  /**
   * Stores one batch on all in-sync replicas, at most once. Calls must not overlap.
   * @returns the offset of the first record
   * @throws if the batch is not acknowledged in time; it may then be stored, now or later
   */
  async write(records: readonly EncodedRecord[]): Promise<number> {
    const isResumed = this.sequence !== undefined;
    const attempts = { count: 0 };
    try {
      return await this.writeInSession(records, attempts);
    } catch (error) {
      // The broker has forgotten an idle session. After an earlier attempt, a new one could store the batch twice.
      if (!isResumed || attempts.count > 1 || !SESSION_CODES.has(kafkaCodeOf(error))) throw error;
      return await this.writeInSession(records, attempts);
    }
  }

  private async writeInSession(records: readonly EncodedRecord[], attempts: { count: number }): Promise<number> {
    const { client } = this;
    let { sequence } = this;
    // If this batch is given up, the next one would take its sequence and be dropped as its duplicate.
    this.sequence = undefined;
    let batch: Buffer | undefined;
    const offset = await client.retrying(async () => {
      if (this.session === undefined || sequence === undefined || sequence + records.length > MAX_SEQUENCE) {
        this.session = await client.sessionAfter(this.session);
        sequence = 0;
      }
      const bytes = (batch ??= encodeBatch(records, this.session, sequence));
      attempts.count += 1;
      return this.atLeader(({ nodeId }) => client.writePermitsOf(nodeId).run(() => this.produce(nodeId, bytes)));
    });
    this.sequence = (sequence ?? 0) + records.length;
    return offset;
  }

  private async produce(leaderId: number, batch: Buffer): Promise<number> {
    const { outage, transport } = this.client;
    // Checked after the wait for a permit, so that a queue of writes drains quickly.
    if (outage !== undefined) throw new MmmqError(ErrorCode.IO, outage);
    const { errorCode, errorMessage, baseOffset } = await transport.produce({
      ...this.target,
      leaderId,
      batch,
      replicaTimeoutMs: REQUEST_TIMEOUT_MS - 1000,
      requestTimeoutMs: REQUEST_TIMEOUT_MS + Math.floor(batch.length / BYTES_PER_MS),
    });
    if (errorCode !== KafkaCode.NONE) throw brokerError(`write to ${this.topic}`, errorCode, errorMessage);
    return Number(baseOffset);
  }

  private async atLeader<T>(request: (leader: PartitionLeader) => Promise<T>): Promise<T> {
    const leader = await this.leader();
    try {
      return await request(leader);
    } catch (error) {
      this.client.reader.leaders.forget(this.topic);
      throw error;
    }
  }

  private async leader(): Promise<PartitionLeader> {
    if (this.loss !== undefined) throw new MmmqError(ErrorCode.IO, this.loss);
    const { leaders } = this.client.reader;
    const leader = await leaders.leaderOf(this.target);
    if (leader.topicId === this.topicId) return leader;
    // One broker's metadata may be outdated, so this is retried like an unknown topic.
    leaders.forget(this.topic);
    throw brokerError(`find topic ${this.topic} with the id ${this.topicId}`, KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  }
}
