import type { TopicPartition } from '../protocol/index.js';

export type Isolation = 'read_committed' | 'read_uncommitted';

export interface FetchPosition extends TopicPartition {
  readonly offset: number;
}

/** The buffers are views of the response. Copy what is kept for long. */
export interface FetchedRecord {
  readonly offset: number;
  /** Epoch milliseconds, or -1 if the writer set none. */
  readonly timestampMs: number;
  /** The epoch of the leader that appended it. */
  readonly leaderEpoch?: number;
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  /** Names may repeat. */
  readonly headers: readonly (readonly [name: string, value: Buffer | null])[];
}

/** A batch whose records cannot be read. */
export interface UnreadableBatch {
  /** CHECKSUM: damaged on disk or in transit, so a second fetch may succeed. The others are as the writer sent them. */
  readonly kind: 'CHECKSUM' | 'TOO_LARGE' | 'MALFORMED';
  readonly reason: string;
  readonly baseOffset: number;
  /** The offset after the batch, according to its header. After a CHECKSUM failure it may be wrong. */
  readonly nextOffset: number;
  /** The batch as it was received. */
  readonly bytes: Buffer;
}

export interface DecodedRecords {
  /** In order, from the requested offset. Offsets have gaps after compaction and around transactions. */
  readonly records: readonly FetchedRecord[];
  /** Where to fetch next. It is past transaction markers and aborted records, and never past an unreadable batch. */
  readonly nextOffset: number;
  /** The leader epoch of the batch that ends at `nextOffset`, if the fetch has passed one. */
  readonly leaderEpoch?: number | undefined;
  /** The batch that follows `records`, if it stopped the decoding. */
  readonly unreadable?: UnreadableBatch;
}

export interface FetchResult extends DecodedRecords {
  readonly logStartOffset: number;
  /** The end of what may be read: the last stable offset with read_committed, otherwise the high watermark. */
  readonly endOffset: number;
}
