import {
  partitionKey,
  readPartitions,
  writePartitions,
  type BrokerAddress,
  type KafkaRequest,
  type TopicPartition,
} from '../protocol/index.js';
import type { FetchPosition, Isolation } from './fetched-record.js';
import { NO_EPOCH } from './log-mark.js';
import type { AbortedTransaction } from './record-batch.decoder.js';

/** Identifies a client, as opposed to a follower. */
const NO_REPLICA = -1;
const THROTTLE_TIME_BYTES = 4;

export interface PartitionFetch extends FetchPosition {
  readonly maxBytes: number;
  /** Makes a broker with another epoch reject the fetch. */
  readonly leaderEpoch?: number;
}

export interface FetchResponse {
  /** If positive, a quota is exceeded. The broker then reads no request of this connection for that long. */
  readonly throttleMs: number;
  readonly errorCode: number;
  readonly partitions: readonly FetchedPartition[];
}

export interface FetchedPartition extends TopicPartition {
  readonly errorCode: number;
  readonly highWatermark: number;
  readonly lastStableOffset: number;
  readonly logStartOffset: number;
  readonly aborted: readonly AbortedTransaction[];
  readonly batches: Buffer;
}

interface FetchRequestOptions {
  readonly isolation: Isolation;
  readonly maxWaitMs: number;
  readonly maxBytes: number;
  readonly isToFollower?: boolean;
}

/**
 * Version 10 is the first that may return zstd. A follower serves only version 11, to which a leader may respond with
 * a redirect. No fetch session is used.
 */
export function fetchRequest(
  partitions: readonly PartitionFetch[],
  { isolation, maxWaitMs, maxBytes, isToFollower = false }: FetchRequestOptions,
): KafkaRequest<FetchResponse> {
  return {
    name: 'Fetch',
    key: 1,
    version: isToFollower ? 11 : 10,
    write: (body) => {
      // The minimum is one byte. Session 0 with epoch -1 is a full fetch.
      body.int32(NO_REPLICA).int32(maxWaitMs).int32(1).int32(maxBytes).int8(levelOf(isolation)).int32(0).int32(-1);
      // The log start offset (-1) is for followers, and the empty array at the end is for sessions.
      writePartitions(body, partitions, (one) =>
        body
          .int32(one.leaderEpoch ?? NO_EPOCH)
          .int64(one.offset)
          .int64(-1)
          .int32(one.maxBytes),
      );
      body.int32(0);
      // The client's rack.
      return isToFollower ? body.string('') : body;
    },
    read: (body) => ({
      throttleMs: body.int32(),
      errorCode: body.int16(),
      // After the session id.
      partitions: readPartitions(body.skip(4), () => ({
        errorCode: body.int16(),
        highWatermark: body.int64(),
        lastStableOffset: body.int64(),
        logStartOffset: body.int64(),
        aborted: body.array(() => ({ producerId: body.bigInt64(), firstOffset: body.int64() })),
        // After the preferred replica.
        batches: body.skip(isToFollower ? 4 : 0).bytes(),
      })),
    }),
  };
}

export interface ListedOffset extends TopicPartition {
  readonly errorCode: number;
  readonly offset: number;
}

/** @param timestamp epoch milliseconds, -1 for the end or -2 for the start */
export function listOffsetsRequest(
  partitions: readonly TopicPartition[],
  timestamp: number,
  isolation: Isolation,
): KafkaRequest<readonly ListedOffset[]> {
  return {
    name: 'ListOffsets',
    key: 2,
    version: 5,
    write: (body) =>
      writePartitions(body.int32(NO_REPLICA).int8(levelOf(isolation)), partitions, () =>
        body.int32(NO_EPOCH).int64(timestamp),
      ),
    read: (body) =>
      readPartitions(body.skip(THROTTLE_TIME_BYTES), () => {
        const errorCode = body.int16();
        // The offset is between the record's timestamp and the leader epoch.
        const offset = body.skip(8).int64();
        body.skip(4);
        return { errorCode, offset };
      }),
  };
}

export interface EpochEnd {
  readonly errorCode: number;
  /** The highest epoch of the log that is not above the requested one. */
  readonly leaderEpoch: number;
  /** The offset after that epoch, or -1 if the requested one is newer than the leader's. */
  readonly offset: number;
}

/** @param currentEpoch makes a leader with another epoch reject the request */
export function epochEndRequest(
  target: TopicPartition,
  currentEpoch: number,
  leaderEpoch: number,
): KafkaRequest<EpochEnd> {
  return {
    name: 'OffsetForLeaderEpoch',
    key: 23,
    version: 3,
    write: (body) =>
      writePartitions(body.int32(NO_REPLICA), [target], () => body.int32(currentEpoch).int32(leaderEpoch)),
    read: (body) => {
      // Two arrays of one. Unlike in other responses, the error code comes before the partition's number.
      body.skip(THROTTLE_TIME_BYTES + 4).string();
      return { errorCode: body.skip(4).int16(), leaderEpoch: body.skip(4).int32(), offset: body.int64() };
    },
  };
}

export interface ListedLeader extends BrokerAddress {
  readonly nodeId: number;
  readonly leaderEpoch: number;
}

/** Unlike `KafkaProtocol.metadata`, it can go to a chosen broker. The response is keyed by `partitionKey`. */
export function leadersRequest(topics: readonly string[]): KafkaRequest<ReadonlyMap<string, ListedLeader>> {
  return {
    name: 'Metadata',
    key: 3,
    version: 7,
    // The last byte forbids the creation of topics.
    write: (body) => body.array(topics, (topic) => body.string(topic)).int8(0),
    read: (body) => {
      const brokers = body
        .skip(THROTTLE_TIME_BYTES)
        .array(() => ({ nodeId: body.int32(), host: body.string(), port: body.int32(), rack: body.string() }));
      const leaders = new Map<string, ListedLeader>();
      // The cluster's id, and then the controller's.
      body.string();
      body.skip(4).array(() => {
        // A topic and a partition each begin with an error code. The byte after the name marks an internal topic.
        const topic = body.skip(2).string();
        body.skip(1).array(() => {
          const [partition, nodeId, leaderEpoch] = [body.skip(2).int32(), body.int32(), body.int32()];
          // All replicas, those in sync, and those offline.
          for (let list = 0; list < 3; list += 1) body.array(() => body.int32());
          const broker = brokers.find((each) => each.nodeId === nodeId);
          if (broker)
            leaders.set(partitionKey({ topic, partition }), {
              host: broker.host,
              port: broker.port,
              nodeId,
              leaderEpoch,
            });
        });
      });
      return leaders;
    },
  };
}

function levelOf(isolation: Isolation): number {
  return isolation === 'read_committed' ? 1 : 0;
}
