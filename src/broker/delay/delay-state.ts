import type { ChangeRecord, DelayRecord, MoveRecord } from './delay-record.js';
import { PendingIndex } from './pending-index.js';

/** A compaction that has begun. Only the latest one counts, so a former leader's copies change nothing. */
interface Round {
  /** The offset of its `compact` record. */
  readonly offset: number;
  readonly bytesBefore: number;
  /**
   * The changes since then to messages whose `hold` record was trimmed before this state read the log. A copy may
   * follow such a change, and must not undo it.
   */
  readonly changes: Map<number, ChangeRecord[]>;
}

/**
 * What the `@delay` log means. The state depends only on the records and their order, so all nodes agree on whether a
 * cancellation or a release came first. It is complete once it has read to the end, wherever the log was trimmed.
 */
export class DelayState {
  readonly index = new PendingIndex();
  #nextOffset: number;
  #round: Round | undefined;
  #compactedTo = 0;
  #bytes = 0;
  #compactedBytes = 0;
  #newDueAt = Infinity;

  /** @param onLost called if a compaction could not read pending messages */
  constructor(
    private readonly startOffset: number,
    private readonly onLost: (topic: string, count: number) => void,
  ) {
    this.#nextOffset = startOffset;
  }

  /** The offset of the next record to apply. */
  get nextOffset(): number {
    return this.#nextOffset;
  }

  /** The offset of the compaction in progress. */
  get round(): number | undefined {
    return this.#round?.offset;
  }

  /** The records below this offset are no longer needed. */
  get compactedTo(): number {
    return this.#compactedTo;
  }

  /** The bytes that a compaction would free. */
  get garbageBytes(): number {
    return this.#bytes - this.#compactedBytes - this.index.bytes;
  }

  /** The earliest time at which the records since the last call need a release. */
  takeNewDueAt(): number {
    const dueAt = this.#newDueAt;
    this.#newDueAt = Infinity;
    return dueAt;
  }

  /** Passes a void or corrupt entry. */
  skip(): void {
    this.#nextOffset += 1;
  }

  /**
   * Applies the record at {@link nextOffset}.
   * @returns false if an earlier record has decided otherwise, for at least one of its messages
   */
  apply(record: DelayRecord, bytes: number): boolean {
    const offset = this.#nextOffset;
    this.#nextOffset += 1;
    this.#bytes += bytes;
    switch (record.kind) {
      case 'hold':
        this.index.add(record.topic, record.id, { deliverAt: record.deliverAt, seq: offset, offset, bytes });
        this.#newDueAt = Math.min(this.#newDueAt, record.deliverAt);
        return true;
      case 'move':
        return this.#move(record, offset, bytes);
      case 'compact':
        this.#beginRound(offset, bytes);
        return true;
      case 'compacted':
        return this.#endRound(record.round);
      default:
        return record.holds.filter(([seq, id]) => !this.#rememberAndChange(record, id, seq)).length === 0;
    }
  }

  #rememberAndChange(record: ChangeRecord, id: string, seq: number): boolean {
    const changes = this.#round?.changes;
    if (seq < this.startOffset) changes?.set(seq, [...(changes.get(seq) ?? []), record]);
    return this.#change(record, id, seq);
  }

  #change(record: ChangeRecord, id: string, seq: number): boolean {
    const { index } = this;
    const { topic } = record;
    switch (record.kind) {
      case 'release':
        this.#newDueAt = -Infinity;
        return index.beginRelease(topic, id, seq, record.from);
      case 'cancel':
        return index.get(topic, id, seq)?.from === undefined && index.remove(topic, id, seq);
      default:
        return index.remove(topic, id, seq);
    }
  }

  #move({ topic, id, deliverAt, seq, round, from }: MoveRecord, offset: number, bytes: number): boolean {
    // Its `compact` record is corrupt. That must not cost every message of the round.
    if (round >= this.startOffset && round > (this.round ?? this.#compactedTo)) this.#beginRound(round, bytes);
    if (round !== this.#round?.offset) return false;
    const row = { deliverAt, seq, offset, bytes };
    if (this.index.relocate(topic, id, row)) return true;
    if (seq >= this.startOffset) return false;
    this.index.add(topic, id, row);
    if (from !== undefined) this.index.beginRelease(topic, id, seq, from);
    for (const record of this.#round.changes.get(seq) ?? []) this.#change(record, id, seq);
    return true;
  }

  #beginRound(offset: number, recordBytes: number): void {
    this.#round = { offset, bytesBefore: this.#bytes - recordBytes, changes: new Map() };
  }

  #endRound(round: number): boolean {
    if (round !== this.#round?.offset) return false;
    this.#compactedTo = round;
    this.#compactedBytes = this.#round.bytesBefore;
    this.#round = undefined;
    for (const topic of this.index.topics) {
      const count = this.index.removeLost(topic, (offset) => offset < round);
      if (count > 0) this.onLost(topic, count);
    }
    return true;
  }
}
