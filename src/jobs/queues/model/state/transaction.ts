import { ErrorCode, InvalidValueError, MmmqError } from '../../../../foundation/core/index.js';
import { type Allowance, heapBytesOfTexts, NoRoomError } from './allowance.js';
import { assertWithin, type ClientLimits } from './limits.js';
import { type Json, type Lock, MetadataRow, QUEUE_OWNER, type Row, type Text, textOf } from './rows.js';
import type { DatabaseRules, QueueState, RuleState } from './rule-state.js';
import { StoreState } from './store-state.js';

/** Even with every character escaped, such a row fits in a log entry. */
const ROW_MAX_LENGTH = 512 * 1024;
/**
 * In a directory, a large removal runs in steps that each delete this many bytes of rows: about 850 jobs or log lines.
 * Deleted rows stay in memory until they are saved, and their record needs space even on a full disk.
 */
const STEP_BYTES = 64 * 1024;
/**
 * Many removals may share a commit group. Once it has deleted `groupSteps` steps' worth of rows, each further operation
 * may delete only a `share` of a step.
 */
const CROWDED = { groupSteps: 16, share: 1 / 16 };
/** A write loads about this many bytes of texts at a time. */
const TESTED_BYTES = 1024 * 1024;

/** The operation has reached a queue that is busy with a removal. It is undone, and runs again after that. */
export class BusyError extends Error {
  constructor(readonly queue: string) {
    super(`${queue} is busy with a removal`);
  }
}

/** The result of {@link Transaction.testTexts} for each key, or why its text could not be read. */
export type TextResults = ReadonlyMap<string, boolean | Error>;

/** A write depends on texts that are not in memory. It is undone, and runs again with their results. */
export class UnreadError extends BusyError {
  /** @param results never rejects */
  constructor(
    queue: string,
    readonly results: Promise<TextResults>,
  ) {
    super(queue);
  }
}

export interface Change {
  readonly queue: string;
  readonly previous: Row | undefined;
  readonly next: Row | undefined;
}

/** An event: the two numbers of its id, and then the names and values of its fields in turn. */
export type EventRecord = readonly [ms: number, seq: number, ...fields: string[]];

/** What the operations of one append have done to the state. */
export class ChangeSet {
  readonly changes: Change[] = [];
  readonly events: { readonly queue: string; readonly record: EventRecord }[] = [];
  /** See {@link Transaction.spend}. */
  spentBytes = 0;

  get size(): number {
    return this.changes.length + this.events.length;
  }

  /** Takes back everything after the given numbers of changes and events. */
  undo(state: RuleState, changeCount: number = 0, eventCount: number = 0): void {
    this.events.length = eventCount;
    for (const { queue: name, previous, next } of this.changes.splice(changeCount).toReversed()) {
      const queue = state.queue(name);
      state.replace(queue, next, previous);
      state.prune(queue);
    }
  }
}

/** A text that was read, or why it is lost. */
export type Loaded = string | { readonly damage: string };

/** The clock of locks. */
export interface Locks {
  /**
   * @param now the operation's time by this process's wall clock
   * @param isRemote by default, whether the operation's client is
   */
  create(token: string, durationMs: number, now: number, isRemote?: boolean): Lock;
  isValid(lock: Lock, now: number): boolean;
}

/** What an operation needs besides the state. */
export interface OperationContext {
  readonly limits: ClientLimits;
  readonly locks: Locks;
  readonly allowance?: Allowance | undefined;
  /** Replaces {@link STEP_BYTES} in tests. */
  readonly stepBytes?: number | undefined;
  /** @returns synchronously if all texts are cached */
  load(texts: readonly Text[]): Loaded[] | Promise<Loaded[]>;
}

export interface NoteFields<Value extends Json> {
  readonly owner?: string;
  readonly score?: number;
  readonly seq?: number;
  readonly value: Value;
  readonly text?: Text | undefined;
}

/** One operation's access to the state. It runs synchronously, and may be undone and run again. */
export class Transaction {
  /** The queues that the operation has looked at. */
  readonly queues: QueueState[] = [];
  /** The queues that it has left busy with a removal. */
  readonly busyQueues: string[] = [];
  /** Called before the operation uses a queue. @throws {BusyError} if it must wait for that queue */
  admit: ((queue: string) => void) | undefined;
  /** What earlier runs of the operation have waited for. See {@link UnreadError}. */
  textResults: TextResults | undefined;
  #chargedBytes = 0;
  #spentBytes = 0;

  constructor(
    readonly state: RuleState,
    readonly changeSet: ChangeSet,
    private readonly context: OperationContext,
    readonly now: number = Date.now(),
  ) {}

  get database(): DatabaseRules | undefined {
    return this.state.database;
  }

  /** For code that never runs on PostgreSQL, such as the twins of {@link DatabaseRules}. */
  get fullState(): StoreState {
    if (this.state instanceof StoreState) return this.state;
    throw new TypeError('a rule that needs all rows has run on a partial state');
  }

  get limits(): ClientLimits {
    return this.context.limits;
  }

  /** Whether a removal must leave the rest to another step. PostgreSQL's steps have limits of their own. */
  get isSpent(): boolean {
    const { stepBytes = STEP_BYTES } = this.context;
    const isCrowded = this.changeSet.spentBytes > CROWDED.groupSteps * stepBytes;
    return this.database === undefined && this.#spentBytes > (isCrowded ? CROWDED.share : 1) * stepBytes;
  }

  queue(name: string): QueueState {
    this.admit?.(name);
    const queue = this.state.queue(name);
    if (queue !== this.queues.at(-1)) this.queues.push(queue);
    return queue;
  }

  nextSeq(): number {
    this.state.seq += 1;
    return this.state.seq;
  }

  put(queue: QueueState, row: Row): void {
    if (row.inlineBytes > ROW_MAX_LENGTH)
      throw new MmmqError(
        ErrorCode.QUEUE_LIMIT,
        `ids, names and settings may have ${ROW_MAX_LENGTH} characters together, so nothing was stored; shorten them`,
      );
    // A score that is not finite could be neither sorted nor stored as JSON.
    if (!Number.isFinite(row.score)) throw new InvalidValueError('a time or priority', row.score, 'must be finite');
    const { limits } = this;
    const previous = queue.current(row);
    if (previous === undefined) {
      const count = this.state.queueCountWith(queue, limits.maxQueues, row);
      assertWithin(limits, 'maxQueues', count, 'the number of queues with jobs');
    }
    this.#replace(queue, previous, row);
  }

  /** Does nothing if the row is gone. */
  delete(queue: QueueState, row: Row | undefined): void {
    const previous = row === undefined ? undefined : queue.current(row);
    if (previous !== undefined) this.#replace(queue, previous, undefined);
  }

  /** Like {@link delete}, as a part of a removal. */
  remove(queue: QueueState, row: Row): void {
    this.delete(queue, row);
    this.spend(row);
  }

  /** Counts a row that a removal has deleted or passed. */
  spend({ inlineBytes }: Row): void {
    this.#spentBytes += inlineBytes;
    this.changeSet.spentBytes += inlineBytes;
  }

  /** A new note comes after those with the same score. */
  putNote<Value extends Json>(queue: QueueState, table: string, key: string, fields: NoteFields<Value>): void {
    const { owner = QUEUE_OWNER, score = 0, seq = this.nextSeq(), value, text } = fields;
    this.put(queue, new MetadataRow(owner, table, key, score, seq, value, text));
  }

  /**
   * @param fields names and values in turn
   * @returns the event's time and number
   */
  emit(queue: QueueState, ...fields: string[]): EventRecord {
    const { state } = this;
    state.eventMs = Math.max(state.eventMs, this.now);
    const record: EventRecord = [state.eventMs, this.nextSeq(), ...fields];
    this.changeSet.events.push({ queue: queue.name, record });
    return record;
  }

  /** @param what names the text in the error if it is too large */
  text(value: string, what: string): Text {
    const text = textOf(value);
    this.assertSize(typeof text === 'string' ? text.length : text.bytes, what);
    return text;
  }

  assertSize(bytes: number, what: string): void {
    assertWithin(this.limits, 'maxDataBytes', bytes, `the size of ${what} in bytes`);
  }

  /** How much more memory the operation's result could ever get. */
  get roomBytes(): number {
    return (this.context.allowance?.maxBytes ?? Infinity) - this.#chargedBytes;
  }

  /** Reserves memory, so that later charges of up to `bytes` succeed. @throws {NoRoomError} */
  assertRoom(bytes: number): void {
    const { allowance } = this.context;
    if (allowance === undefined) return;
    const total = this.#chargedBytes + bytes;
    if (total > allowance.maxBytes) throw new NoRoomError(total, allowance.maxBytes);
    const isCovered = allowance.cover(total);
    if (!isCovered) throw new NoRoomError(total, allowance.maxBytes);
  }

  /** Counts memory that the operation's result takes. @throws {NoRoomError} */
  charge(bytes: number): void {
    this.assertRoom(bytes);
    this.#chargedBytes += bytes;
  }

  /** Reads texts for the operation's result. `finish` must not use the state, because it may run later. */
  load<Result>(texts: readonly Text[], finish: (loaded: Loaded[]) => Result): Result | Promise<Result> {
    try {
      if (this.context.allowance !== undefined) this.charge(heapBytesOfTexts(texts));
    } catch (error) {
      // Return a rejection. A throw would undo the operation, and the error would be stored as its outcome.
      return Promise.reject(error as Error);
    }
    const loaded = this.context.load(texts);
    return Array.isArray(loaded) ? finish(loaded) : loaded.then(finish);
  }

  /**
   * Lets a write depend on stored texts. It keeps none of them, so they are not charged.
   * @param texts by keys that identify them across runs
   * @returns the keys of those that pass the test
   * @throws {UnreadError} in a directory, if they must be read from the log
   */
  testTexts(queue: string, texts: ReadonlyMap<string, Text>, test: (text: Loaded) => boolean): Set<string> {
    const results = new Map(this.textResults);
    for (const page of pagesOf([...texts].filter(([key]) => !results.has(key)))) {
      const noteEach = (resultOf: (index: number) => boolean | Error): TextResults => {
        for (const [index, [key]] of page.entries()) results.set(key, resultOf(index));
        return results;
      };
      const noteLoaded = (loaded: Loaded[]): TextResults => noteEach((index) => test(loaded[index] as Loaded));
      const noteFailure = (error: unknown): TextResults => noteEach(() => error as Error);
      const loaded = this.context.load(page.map(([, text]) => text));
      if (!Array.isArray(loaded)) throw new UnreadError(queue, loaded.then(noteLoaded).catch(noteFailure));
      noteLoaded(loaded);
    }
    for (const result of results.values()) if (typeof result !== 'boolean') throw result;
    return new Set([...texts.keys()].filter((key) => results.get(key)));
  }

  newLock(token: string, durationMs: number, isRemote?: boolean): Lock {
    return this.context.locks.create(token, durationMs, this.now, isRemote);
  }

  isValid(lock: Lock | undefined): lock is Lock {
    return lock !== undefined && this.context.locks.isValid(lock, this.now);
  }

  #replace(queue: QueueState, previous: Row | undefined, next: Row | undefined): void {
    this.state.replace(queue, previous, next);
    this.changeSet.changes.push({ queue: queue.name, previous, next });
  }
}

function* pagesOf(texts: readonly [key: string, Text][]): Generator<[key: string, Text][]> {
  let start = 0;
  let bytes = 0;
  for (const [index, [, text]] of texts.entries()) {
    bytes += typeof text === 'string' ? text.length : text.bytes;
    if (bytes < TESTED_BYTES && index + 1 < texts.length) continue;
    yield texts.slice(start, index + 1);
    start = index + 1;
    bytes = 0;
  }
}
