import {
  brokerError,
  KafkaCode,
  kafkaCodeOf,
  partitionKey,
  type KafkaTransport,
  type TopicPartition,
} from '../protocol/index.js';
import { epochEndRequest, type EpochEnd } from './fetch.requests.js';
import type { FetchPosition, FetchResult } from './fetched-record.js';
import { hasExactEpoch, isSameRecord, markAfter, NO_EPOCH, type LogMark } from './log-mark.js';
import type { TopicLeaders } from './topic-leaders.js';

/** The part of `KafkaReader` that the checks use. */
export interface HistorySource {
  readonly leaders: TopicLeaders;
  fetch(position: FetchPosition, options: { readonly wait: false; readonly maxBytes: number }): Promise<FetchResult>;
  offsetOf(target: TopicPartition, query: 'earliest'): Promise<number>;
}

/** Compares marks with what partitions hold now. Each call is one attempt, and throws `KafkaRequestError`. */
export class LogHistory {
  constructor(
    private readonly transport: KafkaTransport,
    private readonly reader: HistorySource,
  ) {}

  /** @returns undefined if no record is just before the offset: it was deleted, or is a transaction's marker */
  async markAt({ topic, partition }: TopicPartition, offset: number): Promise<LogMark | undefined> {
    if (offset <= 0) return undefined;
    try {
      const { records } = await this.reader.fetch(
        { topic, partition, offset: offset - 1 },
        { wait: false, maxBytes: 1 },
      );
      return records[0]?.offset === offset - 1 ? markAfter(records[0]) : undefined;
    } catch (error) {
      if (kafkaCodeOf(error) === KafkaCode.OFFSET_OUT_OF_RANGE) return undefined;
      throw error;
    }
  }

  /**
   * @returns undefined if the log still leads to the mark. Otherwise the offset from which it may have other records.
   *   That is exact after an election, and can be too low after the restore of a whole cluster.
   */
  async divergenceFrom(target: TopicPartition, mark: LogMark): Promise<number | undefined> {
    const found = await this.markAt(target, mark.offset);
    if (found !== undefined && isSameRecord(mark, found)) return undefined;
    // The answer depends on the leader's current epoch, and a former leader must not give it.
    this.reader.leaders.forget(target.topic);
    const { leaderEpoch: current } = await this.reader.leaders.leaderOf(target);
    const isReplaced = found !== undefined && mark.checksum !== undefined;
    // Without the record and an exact epoch, only the length of the log can tell.
    if (
      !isReplaced &&
      (await this.endOf(target, hasExactEpoch(mark) ? mark.leaderEpoch : current)).offset >= mark.offset
    )
      return undefined;
    const earliest = await this.reader.offsetOf(target, 'earliest');
    if (earliest >= mark.offset) return undefined;
    if (mark.leaderEpoch === NO_EPOCH) return earliest;
    const end = await this.endOf(target, mark.leaderEpoch);
    if (end.offset < 0) return earliest;
    if (end.offset < mark.offset && current > mark.leaderEpoch) return Math.max(earliest, end.offset);
    // The epoch was used twice, so none of its records is known to be the same.
    const start = end.leaderEpoch > 0 ? (await this.endOf(target, end.leaderEpoch - 1)).offset : earliest;
    return start < mark.offset ? Math.max(earliest, start) : earliest;
  }

  private async endOf(target: TopicPartition, leaderEpoch: number): Promise<EpochEnd> {
    const to = await this.reader.leaders.leaderOf(target);
    try {
      const end = await this.transport.send(epochEndRequest(target, to.leaderEpoch, leaderEpoch), { to });
      if (end.errorCode === KafkaCode.NONE) return end;
      throw brokerError(`find the end of leader epoch ${leaderEpoch} in ${partitionKey(target)}`, end.errorCode);
    } catch (error) {
      this.reader.leaders.forget(target.topic);
      throw error;
    }
  }
}
