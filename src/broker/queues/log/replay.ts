import { type LogEntry, QUEUES_LOG, type TopicLog } from '../../../core/index.js';
import { StoreState } from '../state/index.js';
import type { QueueLogger } from './queue-log.port.js';
import { applyRecord, decodeHeader, type EncodedGroup, type RecordHeader } from './record.codec.js';

const READ_LIMITS = { maxCount: 4_000, maxBytes: 1024 * 1024 };

interface PartialGroup {
  readonly header: RecordHeader;
  readonly records: Map<number, Buffer>;
}

/** Builds the state from the log, and knows how far the state has come. */
export class Replay {
  readonly state = new StoreState();
  /** The offset of the next entry to read or write. */
  nextOffset: number;
  /** The number of the last group. */
  group = 0;
  /** The offset of the last damage that may have cost changes. */
  lostAt: number | undefined;
  /** The start of the last group that was applied. */
  #appliedStart = -1;
  /** The offset after both copies of that group. */
  #appliedEnd = 0;
  #partial: PartialGroup | undefined;
  /** The last corrupt entry, unless a later group has shown that nothing is missing. */
  #corruptAt: number | undefined;

  constructor(
    private readonly log: Pick<TopicLog, 'firstOffset' | 'nextOffset' | 'read'>,
    private readonly logger: QueueLogger,
  ) {
    this.nextOffset = log.firstOffset;
  }

  /**
   * Applies the log up to its end. The state must hold no change that is not in the log.
   * @throws {MmmqError} IO, which can be retried; TRIMMED, which needs a new replay; CORRUPT for an unknown format
   */
  async readOn(): Promise<void> {
    const { log } = this;
    while (this.nextOffset < log.nextOffset)
      for (const entry of await log.read(this.nextOffset, READ_LIMITS)) {
        this.#read(entry);
        this.nextOffset += 1;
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

  #read({ offset, payload }: LogEntry): void {
    if (payload === undefined) {
      if (offset >= this.#appliedEnd) this.#corruptAt = offset;
      return;
    }
    const header = decodeHeader(payload, offset);
    if (header === undefined || header.start <= this.#appliedStart) return;
    // A group that stays incomplete was interrupted by a crash or a failed append. Its writer acknowledged nothing.
    if (this.#partial?.header.start !== header.start) this.#partial = { header, records: new Map() };
    const { records } = this.#partial;
    if (records.set(header.index, payload).size < header.count) return;
    if (this.#corruptAt !== undefined && header.group !== this.group + 1 && this.#mayMissGroup) this.#reportLoss();
    for (let index = 0; index < header.count; index += 1) applyRecord(this.state, records.get(index) as Buffer, header);
    this.group = header.group;
    this.#appliedStart = header.start;
    this.#appliedEnd = header.start + 2 * header.count;
    this.#partial = this.#corruptAt = undefined;
  }

  /** The first group of a trimmed log has no known predecessor. */
  get #mayMissGroup(): boolean {
    return this.group > 0 || this.log.firstOffset === 0;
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
