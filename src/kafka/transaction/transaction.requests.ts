import type { Coded, CommittedOffset } from '../group/index.js';
import {
  readPartitions,
  writePartitions,
  type KafkaRequest,
  type TopicPartition,
  type WireReader,
  type WireWriter,
} from '../protocol/index.js';

/** Kafka rejects its requests once the transactional id has a newer epoch. */
export interface TransactionIdentity {
  readonly transactionalId: string;
  readonly producerId: number;
  readonly producerEpoch: number;
}

export type PartitionCodes = readonly (TopicPartition & Coded)[];

const THROTTLE_TIME_BYTES = 4;
const ALL_IN_SYNC = -1;

export function initProducerIdRequest(
  transactionalId: string,
  timeoutMs: number,
): KafkaRequest<Coded & TransactionIdentity> {
  return {
    name: 'InitProducerId',
    key: 22,
    version: 1,
    write: (body) => body.string(transactionalId).int32(timeoutMs),
    read: (body) => ({ ...readCode(body), transactionalId, producerId: body.int64(), producerEpoch: body.int16() }),
  };
}

export function addPartitionsRequest(
  identity: TransactionIdentity,
  partitions: readonly TopicPartition[],
): KafkaRequest<PartitionCodes> {
  return {
    name: 'AddPartitionsToTxn',
    key: 24,
    version: 2,
    write: (body) => writePartitions(writeIdentity(body, identity), partitions),
    read: readPartitionCodes,
  };
}

export function addOffsetsRequest(identity: TransactionIdentity, groupId: string): KafkaRequest<Coded> {
  return {
    name: 'AddOffsetsToTxn',
    key: 25,
    version: 2,
    write: (body) => writeIdentity(body, identity).string(groupId),
    read: readCode,
  };
}

export function produceRequest(
  { transactionalId }: TransactionIdentity,
  batches: readonly (TopicPartition & { readonly batch: Buffer })[],
  replicaTimeoutMs: number,
): KafkaRequest<PartitionCodes> {
  return {
    name: 'Produce',
    key: 0,
    version: 8,
    write: (body) =>
      writePartitions(body.string(transactionalId).int16(ALL_IN_SYNC).int32(replicaTimeoutMs), batches, ({ batch }) =>
        body.bytes(batch),
      ),
    read: (body) =>
      readPartitions(body, () => {
        const errorCode = body.int16();
        // The base offset, the append time, the log's start, the errors of single records and a message.
        body.skip(24).array(() => body.skip(4).string());
        body.string();
        return { errorCode };
      }),
  };
}

export function offsetCommitRequest(
  { transactionalId, producerId, producerEpoch }: TransactionIdentity,
  groupId: string,
  committed: CommittedOffset,
): KafkaRequest<PartitionCodes> {
  return {
    name: 'TxnOffsetCommit',
    key: 28,
    version: 2,
    write: (body) =>
      writePartitions(
        body.string(transactionalId).string(groupId).int64(producerId).int16(producerEpoch),
        [committed],
        ({ offset, leaderEpoch = -1, metadata = '' }) => body.int64(offset).int32(leaderEpoch).string(metadata),
      ),
    read: readPartitionCodes,
  };
}

export function commitRequest(identity: TransactionIdentity): KafkaRequest<Coded> {
  return {
    name: 'EndTxn',
    key: 26,
    version: 2,
    write: (body) => writeIdentity(body, identity).int8(1),
    read: readCode,
  };
}

/**
 * Reads one offset, and gets UNSTABLE_OFFSET_COMMIT while a transaction's offset is pending. Kafka 3 applies it
 * some time after the transaction has ended, so the older versions of this request can return the one before it.
 *
 * This version has the compact encoding: a length is a varint of one more, and the header and each structure end with
 * a count of tagged fields. It defines no such fields.
 */
export function stableOffsetRequest(
  groupId: string,
  { topic, partition }: TopicPartition,
): KafkaRequest<Coded & CommittedOffset> {
  const [NO_TAGS, ONE_ELEMENT, REQUIRE_STABLE] = [0, 2, 1];
  return {
    name: 'OffsetFetch',
    key: 9,
    version: 7,
    write: (body) => {
      writeCompactString(body.int8(NO_TAGS), groupId).int8(ONE_ELEMENT);
      writeCompactString(body, topic).int8(ONE_ELEMENT).int32(partition).int8(NO_TAGS);
      return body.int8(REQUIRE_STABLE).int8(NO_TAGS);
    },
    read: (body) => {
      // An error of the whole group comes without a topic.
      if (body.skip(1 + THROTTLE_TIME_BYTES).int8() !== ONE_ELEMENT)
        return { topic, partition, offset: -1, errorCode: body.int16() };
      readCompactString(body);
      const offset = body.skip(1 + 4).int64();
      const rest = { leaderEpoch: body.int32(), metadata: readCompactString(body) };
      return { topic, partition, offset, ...rest, errorCode: body.int16() || body.skip(2).int16() };
    },
  };
}

function writeIdentity(body: WireWriter, identity: TransactionIdentity): WireWriter {
  return body.string(identity.transactionalId).int64(identity.producerId).int16(identity.producerEpoch);
}

function readCode(body: WireReader): Coded {
  return { errorCode: body.skip(THROTTLE_TIME_BYTES).int16() };
}

function readPartitionCodes(body: WireReader): PartitionCodes {
  return readPartitions(body.skip(THROTTLE_TIME_BYTES), () => ({ errorCode: body.int16() }));
}

function writeCompactString(body: WireWriter, text: string): WireWriter {
  const bytes = Buffer.from(text);
  let rest = bytes.length + 1;
  for (; rest >= 0x80; rest >>>= 7) body.int8((rest & 0x7f) - 0x80);
  body.int8(rest);
  for (let at = 0; at < bytes.length; at += 1) body.int8(bytes.readInt8(at));
  return body;
}

function readCompactString(body: WireReader): string {
  let length = -1;
  for (let weight = 1, byte = -1; byte < 0; weight *= 0x80) {
    byte = body.int8();
    length += (byte & 0x7f) * weight;
  }
  const bytes: number[] = [];
  while (bytes.length < length) bytes.push(body.int8());
  return Buffer.from(bytes).toString();
}
