import { type LogEntry, type QueueLogger, QUEUES_LOG, type TopicLog } from '../../../core/index.js';
import { type Change, StoreState } from '../state/index.js';
import { applyRecord, decodeHeader, type EncodedGroup, type RecordHeader } from './record.codec.js';

const READ_LIMITS = { maxCount: 4_000, maxBytes: 1024 * 1024 };

interface PartialGroup {
  readonly start: number;
  /** The index of the first record that has not been trimmed. Compaction has copied the rows of the others. */
  first: number;
  readonly records: Map<number, readonly [Buffer, RecordHeader]>;
}

/** The records of one commit group, in order. */
type Records = readonly (readonly [payload: Buffer, header: RecordHeader])[];
type ReadableLog = Pick<TopicLog, 'firstOffset' | 'nextOffset' | 'read'>;

/** Finds the complete commit groups of a log, and the damage that may have cost some. */
export class GroupReader {
  /** The offset of the next entry to read or write. */
  nextOffset: number;
  /** The number of the last group. */
  group = 0;
  /** The offset of the last damage that may have cost changes. */
  lostAt: number | undefined;
  readonly #firstOffset: number;
  /** The start of the last group that was applied. */
  #appliedStart = -1;
  /** The offset after both copies of that group. */
  #appliedEnd = 0;
  #partial: PartialGroup | undefined;
  /** The last corrupt entry, unless a later group has shown that nothing is missing. */
  #corruptAt: number | undefined;
  /** The second of the corrupt entries since the last group. It takes two to lose a record. */
  #secondCorruptAt = Infinity;

  constructor(
    private readonly log: ReadableLog,
    private readonly logger: QueueLogger,
  ) {
    this.nextOffset = this.#firstOffset = log.firstOffset;
  }

  /**
   * Reads up to the end of the log.
   * @throws {MmmqError} IO, which can be retried; TRIMMED, which needs a new reader; CORRUPT for an unknown format
   */
  async readGroups(onGroup: (records: Records) => void, afterRead?: () => Promise<void>): Promise<void> {
    const { log } = this;
    while (this.nextOffset < log.nextOffset) {
      for (const entry of await log.read(this.nextOffset, READ_LIMITS)) {
        this.#read(entry, onGroup);
        this.nextOffset += 1;
      }
      await afterRead?.();
    }
    if (this.#corruptAt !== undefined) this.#reportLoss();
  }

  /** Passes a group that this process has applied and then stored, up to the offset. */
  pass({ start }: EncodedGroup, nextOffset: number): void {
    this.group += 1;
    this.#appliedStart = start;
    this.#partial = undefined;
    this.nextOffset = nextOffset;
  }

  #read({ offset, payload }: LogEntry, onGroup: (records: Records) => void): void {
    if (payload === undefined) {
      if (offset < this.#appliedEnd) return;
      if (this.#corruptAt !== undefined) this.#secondCorruptAt = Math.min(this.#secondCorruptAt, offset);
      this.#corruptAt = offset;
      return;
    }
    const header = decodeHeader(payload, offset);
    if (header === undefined || header.start <= this.#appliedStart) return;
    // A group that stays incomplete was interrupted by a crash or a failed append. Its writer acknowledged nothing.
    if (this.#partial?.start !== header.start) this.#partial = { start: header.start, first: 0, records: new Map() };
    const partial = this.#partial;
    partial.records.set(header.index, [payload, header]);
    if (header.previousOffset < this.#firstOffset) partial.first = Math.max(partial.first, header.index);
    if (partial.records.size < header.count - partial.first) return;
    const records = Array.from({ length: header.count - partial.first }, (_, n) =>
      partial.records.get(partial.first + n),
    );
    if (!records.every((record) => record !== undefined)) return;
    if (this.#followsLoss(header)) this.#reportLoss();
    onGroup(records);
    this.group = header.group;
    this.#appliedStart = header.start;
    this.#appliedEnd = (records.at(-1)?.[1].offset ?? 0) + (header.count === 1 ? 2 : 3);
    this.#partial = this.#corruptAt = undefined;
    this.#secondCorruptAt = Infinity;
  }

  #followsLoss({ group, start }: RecordHeader): boolean {
    if (this.#corruptAt === undefined) return false;
    // The first group of a trimmed log has no known predecessor.
    return this.group === 0 && this.#firstOffset > 0 ? this.#secondCorruptAt < start : group !== this.group + 1;
  }

  #reportLoss(): void {
    this.lostAt = this.#corruptAt;
    this.#corruptAt = undefined;
    this.logger.error(
      `${QUEUES_LOG} is corrupt at offset ${this.lostAt}, and changes to jobs are lost: a job that was added there ` +
        'is missing, and one that finished there runs again; all other jobs continue; run "mmmq verify"',
    );
  }
}

/** Builds the state from the log, and knows how far the state has come. */
export class Replay extends GroupReader {
  readonly state = new StoreState();

  /**
   * Applies the log up to its end. The state must hold no change that is not in the log.
   * @param onPut sees each new version of a row before it is applied
   */
  readOn(onPut?: (change: Change) => void): Promise<void> {
    return this.readGroups((records) => {
      for (const record of records) applyRecord(this.state, ...record, onPut);
    });
  }
}
