import { setImmediate } from 'node:timers/promises';
import type { LoggerService } from '@nestjs/common';
import { Semaphore } from '../../common/async/index.js';
import {
  type AppendOutcome,
  ErrorCode,
  type IdCheck,
  isTrimmed,
  type LogEntry,
  MmmqError,
  type TopicLog,
} from '../../core/index.js';
import {
  decodeRecord,
  type DelayRecord,
  type EncodedRecord,
  encodeRecord,
  type MessageRecord,
  messageIn,
} from './delay-record.js';
import { DelayState } from './delay-state.js';
import { type Pending, withinBytes } from './pending-index.js';

/** A pending message with its record. */
export interface DelayedEntry extends Pending {
  readonly id: string;
  /** The JSON object that its topic gets, without `timestamp`. */
  readonly message: Buffer;
}

/** A record that has been stored and applied. */
export interface Written {
  readonly offset: number;
  /** See {@link DelayState.apply}. Undefined if another node trimmed the log before this one had read the record. */
  readonly hasApplied: boolean | undefined;
}

interface Waiting extends EncodedRecord {
  readonly bytes: number;
  readonly resolve: (written: Written) => void;
  readonly reject: (failure: unknown) => void;
}

/** The size of one append. A larger record is appended alone. */
export const APPEND_MAX_BYTES = 4 * 1024 * 1024;
export const READ_LIMITS = { maxCount: 1000, maxBytes: 256 * 1024 };
/** Records at most this far apart are fetched with one read. */
const MAX_READ_GAP = 16;
const MAX_TRIMMED_RETRIES = 3;

/** The `@delay` log and the state that its records give. Reading on and appending take turns. */
export class DelayJournal {
  #state: DelayState;
  /** Replaces the state when it has reached the end of the log. */
  #rebuilt: DelayState | undefined;
  #isReady = false;
  #isClosed = false;
  readonly #turn = new Semaphore(1);
  readonly #waiting: Waiting[] = [];
  /** The results of this node's records that are being applied, by offset. */
  #results = new Map<number, boolean | undefined>();

  /** @param onChange gets {@link DelayState.takeNewDueAt} after records were applied */
  constructor(
    readonly log: TopicLog,
    private readonly logger: LoggerService,
    private readonly onChange: (dueAt: number) => void,
  ) {
    this.#state = this.#newState();
  }

  /** Empty until {@link isReady}. The object may be replaced during any await. */
  get state(): DelayState {
    return this.#state;
  }

  /** Whether the log has been read once. */
  get isReady(): boolean {
    return this.#isReady;
  }

  /** Applies every record that any node has stored. The first call reads the whole log. */
  sync(): Promise<void> {
    return this.#turn.run(async () => {
      await this.log.refresh();
      await this.#readOn();
    });
  }

  /** Syncs, selects messages and reads their records. Corrupt records are left out and removed from the state. */
  async read(select: (state: DelayState) => readonly Pending[]): Promise<DelayedEntry[]> {
    await this.sync();
    return this.readSynced(select);
  }

  /** Like {@link read}, for a caller that has just synced. */
  async readSynced(select: (state: DelayState) => readonly Pending[]): Promise<DelayedEntry[]> {
    for (let retries = 0; ; retries += 1) {
      try {
        return await this.#readHeld(select(this.#state));
      } catch (error) {
        // A compaction has moved the records.
        if (!isTrimmed(error) || retries === MAX_TRIMMED_RETRIES) throw error;
        await this.sync();
      }
    }
  }

  /** Stores a record without a message, and applies the log up to it. Concurrent calls share an append. */
  write(record: DelayRecord): Promise<Written> {
    return new Promise((resolve, reject) => {
      const { payload } = encodeRecord(record);
      if (this.#waiting.push({ record, payload, bytes: payload.length, resolve, reject }) === 1) this.#writeWaiting();
    });
  }

  /** Stores records with messages, at most {@link APPEND_MAX_BYTES}. Never throws. */
  appendMessages(records: readonly EncodedRecord[], idCheck?: IdCheck): Promise<AppendOutcome> {
    return this.#turn.run(async () => {
      const payloads = records.map(({ payload }) => payload);
      const outcome = await this.log.append(payloads, idCheck, { isPublish: true });
      // They are stored, so a failed read is left to the next sync.
      await this.#applyOwn(records, outcome).catch(() => undefined);
      return outcome;
    });
  }

  /** Ends a rebuild, and waits for the work in progress. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#turn.run(async () => undefined);
  }

  #writeWaiting(): void {
    void this.#turn.run(async () => {
      // Records written in the same tick share the append.
      await undefined;
      const group = this.#waiting.splice(0, withinBytes(this.#waiting, APPEND_MAX_BYTES).length);
      if (this.#waiting.length > 0) this.#writeWaiting();
      try {
        await this.#writeGroup(group);
      } catch (failure) {
        for (const { reject } of group) reject(failure);
      }
    });
  }

  async #writeGroup(group: readonly Waiting[]): Promise<void> {
    const outcome = await this.log.append(group.map(({ payload }) => payload));
    const state = this.#state;
    const results = (this.#results = new Map(outcome.offsets.map((offset) => [offset, undefined])));
    try {
      await this.#applyOwn(group, outcome);
    } finally {
      this.#results = new Map();
    }
    group.forEach(({ resolve, reject }, index) => {
      const offset = outcome.offsets[index];
      if (offset === undefined) reject(outcome.failure);
      else resolve({ offset, hasApplied: state === this.#state ? results.get(offset) : undefined });
    });
  }

  /** Reads the records back only if another node's records come before them. */
  async #applyOwn(records: readonly EncodedRecord[], { offsets, voided }: AppendOutcome): Promise<void> {
    const state = this.#state;
    for (const [index, offset] of offsets.entries()) {
      if (offset !== state.nextOffset || voided !== undefined || this.#rebuilt !== undefined) break;
      const { record, payload } = records[index] as EncodedRecord;
      this.#apply(state, record, payload.length);
    }
    if (this.log.nextOffset <= (offsets.at(-1) ?? -1)) await this.log.refresh();
    await this.#readOn();
  }

  #apply(state: DelayState, record: DelayRecord, bytes: number): void {
    const offset = state.nextOffset;
    const hasApplied = state.apply(record, bytes);
    if (this.#results.has(offset)) this.#results.set(offset, hasApplied);
  }

  async #readOn(): Promise<void> {
    if (!this.#isReady) this.#rebuilt ??= this.#newState();
    for (;;) {
      try {
        await this.#readTo(this.#rebuilt ?? this.#state, this.log.nextOffset);
        break;
      } catch (error) {
        if (!isTrimmed(error)) throw error;
        // The leader has trimmed records that this node had not read.
        await this.log.refresh();
        this.#rebuilt = this.#newState();
      }
    }
    const isRebuilt = this.#rebuilt !== undefined;
    this.#state = this.#rebuilt ?? this.#state;
    this.#rebuilt = undefined;
    this.#isReady = true;
    const dueAt = this.#state.takeNewDueAt();
    this.onChange(isRebuilt ? -Infinity : dueAt);
  }

  async #readTo(state: DelayState, end: number): Promise<void> {
    while (state.nextOffset < end) {
      if (this.#isClosed) throw new MmmqError(ErrorCode.CLOSED, 'the broker is stopping; retry later');
      for (const entry of await this.log.read(state.nextOffset, READ_LIMITS)) {
        if (entry.payload !== undefined)
          this.#apply(state, decodeRecord(entry.payload, entry.offset), entry.payload.length);
        else {
          if (entry.isVoid !== true) this.#reportCorrupt(entry);
          state.skip();
        }
      }
      // A read may finish without yielding, and publishes must go on during a rebuild.
      if (state.nextOffset < end) await setImmediate();
    }
  }

  async #readHeld(selected: readonly Pending[]): Promise<DelayedEntry[]> {
    const entries = await this.#entriesAt(selected.map(({ offset }) => offset).sort((a, b) => a - b));
    return selected.flatMap((pending): DelayedEntry[] => {
      const entry = entries.get(pending.offset) as LogEntry;
      if (entry.payload === undefined) {
        if (this.#state.index.removeLost(pending.topic, (offset) => offset === entry.offset) > 0)
          this.#reportCorrupt(entry);
        return [];
      }
      const { topic, id } = decodeRecord(entry.payload, entry.offset) as MessageRecord;
      return [{ ...pending, topic, id, message: messageIn(entry.payload) }];
    });
  }

  async #entriesAt(sorted: readonly number[]): Promise<Map<number, LogEntry>> {
    const found = new Map<number, LogEntry>();
    for (let next = 0; next < sorted.length;) {
      const first = sorted[next] as number;
      let last = next;
      while ((sorted[last + 1] ?? Infinity) - (sorted[last] as number) <= MAX_READ_GAP) last += 1;
      const maxCount = (sorted[last] as number) - first + 1;
      const entries = await this.log.read(first, { ...READ_LIMITS, maxCount });
      for (; (sorted[next] ?? Infinity) < first + entries.length; next += 1) {
        const entry = entries[(sorted[next] as number) - first] as LogEntry;
        // A view would retain the records between the selected ones.
        const isSparse = maxCount > 1 && entry.payload !== undefined;
        found.set(entry.offset, isSparse ? { offset: entry.offset, payload: Buffer.from(entry.payload) } : entry);
      }
    }
    return found;
  }

  #reportCorrupt({ offset, corruption }: LogEntry): void {
    this.logger.error(
      `skipping the corrupt record at offset ${offset} of @delay (${corruption}): ` +
        'a delayed message may be lost, repeated or delivered although it was cancelled; run "mmmq verify"',
    );
  }

  #newState(): DelayState {
    return new DelayState(this.log.firstOffset, (topic, count) =>
      this.logger.error(`${count} delayed messages of topic ${topic} are lost: their records in @delay are corrupt`),
    );
  }
}
