import { errorMessage, QUEUES_LOG } from '../../core/index.js';
import type { QueueLog, QueueLogger, TextCache } from './log/index.js';
import { clearTimeout, setTimeout } from './real-timers.js';
import {
  type Change,
  type Loaded,
  logBytesOf,
  oldestOffsetOf,
  type Row,
  StoredText,
  type StoreState,
  type Text,
  type Transaction,
  UNWRITTEN,
} from './state/index.js';

/** Less garbage than this stays in the log, unless the disk is full. */
const MIN_GARBAGE_BYTES = 1024 * 1024;
const MIN_GARBAGE_BYTES_ON_FULL_DISK = 16 * 1024;
const PAUSE_MS = 1_000;
const PAUSE_ON_FULL_DISK_MS = 50;
const STEP_MAX_BYTES = 256 * 1024;
/** Rows are sorted only within such a range of offsets, when a step reaches it. */
const BUCKET_OFFSETS = 1024;

interface Item {
  readonly queue: string;
  readonly row: Row;
  readonly oldest: number;
}

export interface QueueCompactionOptions {
  readonly log: QueueLog;
  readonly texts: TextCache;
  readonly logger: QueueLogger;
  state(): StoreState;
  /** Runs an operation that may take the last of the disk. */
  run<Result>(operation: (tx: Transaction) => Result): Promise<Result>;
}

/**
 * Gives the space of removed jobs back. It copies the oldest live rows and their texts to the end of the log, and trims
 * what precedes the next live row. A copy is an ordinary change, so a crash at any point loses nothing. Each step is
 * small, so it needs little free space.
 */
export class QueueCompaction {
  #timer: NodeJS.Timeout | undefined;
  #running: Promise<void> | undefined;
  #isStopped = false;
  #isDiskFull = false;
  /** What a complete pass has left. The live bytes are an estimate, and this keeps its error from causing a loop. */
  #residueBytes = 0;
  /** Rows that took over an old text during the pass. */
  #late: Item[] | undefined;
  #hasReported = false;

  constructor(private readonly options: QueueCompactionOptions) {}

  /** Schedules a pass if one is worthwhile. */
  consider(isDiskFull: boolean): void {
    if (isDiskFull && !this.#isDiskFull) this.#cancel();
    this.#isDiskFull ||= isDiskFull;
    if (this.#isStopped || this.#timer !== undefined || this.#running !== undefined) return;
    this.#timer = setTimeout(() => this.#start(), this.#isDiskFull ? PAUSE_ON_FULL_DISK_MS : PAUSE_MS).unref();
  }

  /** Must see each group's changes before they are stored. */
  observe(changes: readonly Change[]): void {
    if (this.#late === undefined) return;
    for (const { queue, previous, next } of changes) {
      if (next === undefined) continue;
      const oldest = oldestOffsetOf(next);
      if (oldest < (previous === undefined ? Infinity : oldestOffsetOf(previous)))
        this.#late.push({ queue, row: next, oldest });
    }
  }

  /** Copies everything that is live, and trims the rest. */
  async compactAll(): Promise<void> {
    while (this.#running !== undefined) await this.#running;
    const pass = this.#pass(() => false).finally(() => (this.#running = undefined));
    this.#running = pass.catch(() => undefined);
    await pass;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancel();
    await this.#running;
  }

  #cancel(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  get #garbageBytes(): number {
    const bytes = this.options.log.usage.bytes - this.options.state().liveBytes;
    this.#residueBytes = Math.min(this.#residueBytes, Math.max(0, bytes));
    return bytes - this.#residueBytes;
  }

  #start(): void {
    this.#timer = undefined;
    const isDiskFull = this.#isDiskFull;
    this.#isDiskFull = false;
    // With as much garbage as live bytes, each byte is copied at most once per byte freed.
    const dueBytes = (): number =>
      isDiskFull ? MIN_GARBAGE_BYTES_ON_FULL_DISK : Math.max(MIN_GARBAGE_BYTES, this.options.state().liveBytes);
    if (this.#running !== undefined || this.#garbageBytes < dueBytes()) return;
    this.#running = this.#pass(() => this.#garbageBytes < dueBytes() / 4)
      .then(
        () => void (this.#hasReported = false),
        (error: unknown) => this.#report(error),
      )
      .finally(() => {
        this.#running = undefined;
        this.consider(false);
      });
  }

  #report(error: unknown): void {
    if (!this.#hasReported) this.options.logger.warn(`cannot compact ${QUEUES_LOG}: ${errorMessage(error)}; retrying`);
    this.#hasReported = true;
  }

  async #pass(isEnough: () => boolean): Promise<void> {
    const { log, texts, run } = this.options;
    const end = log.nextOffset;
    const late: Item[] = (this.#late = []);
    try {
      const items = await run(({ state }) => new OldRows(state, end));
      for (;;) {
        const trimTo = (): number => late.reduce((min, { oldest }) => Math.min(min, oldest), items.oldest);
        await texts.settled();
        await this.#trim(trimTo());
        if (trimTo() >= end) break;
        if (this.#isStopped || isEnough()) return;
        const maxBytes = Math.min(STEP_MAX_BYTES, ((await log.freeBytes()) ?? Infinity) / 8);
        late.push(...(await this.#copy([...late.splice(0), ...items.take(maxBytes)], end)));
      }
    } finally {
      this.#late = undefined;
    }
    if (log.firstOffset >= end) this.#residueBytes = Math.max(0, log.usage.bytes - this.options.state().liveBytes);
  }

  async #trim(offset: number): Promise<void> {
    if (offset > this.options.log.firstOffset) await this.options.log.trim(offset);
  }

  /** @returns the rows that got another old text meanwhile */
  async #copy(items: readonly Item[], end: number): Promise<Item[]> {
    const { texts, run } = this.options;
    const isOld = ({ offset }: StoredText): boolean => offset !== UNWRITTEN && offset < end;
    const current = (state: StoreState, { queue, row }: Item): Row | undefined => state.queues.get(queue)?.current(row);
    const old = items.flatMap((item) => current(this.options.state(), item)?.storedTexts().filter(isOld) ?? []);
    const values = await texts.load(old);
    const loaded = new Map(old.map((text, index) => [text, values[index] as Loaded]));
    return run((tx) =>
      items.filter((item) => {
        const row = current(tx.state, item);
        if (row === undefined || oldestOffsetOf(row) >= end) return false;
        if (row.storedTexts().some((text) => isOld(text) && !loaded.has(text))) return true;
        tx.put(
          tx.queue(item.queue),
          row.mapTexts((text) => (typeof text === 'object' && isOld(text) ? copyOf(text, loaded.get(text)) : text)),
        );
        return false;
      }),
    );
  }
}

/** A lost text stays lost, and no longer holds the log. */
function copyOf({ bytes }: StoredText, loaded: Loaded | undefined): Text {
  return typeof loaded === 'string' ? new StoredText(UNWRITTEN, bytes, loaded) : StoredText.lost();
}

/** The rows that need an offset below `end`, oldest first. */
class OldRows {
  /** Newest first. */
  readonly #buckets: { readonly queues: string[]; readonly rows: Row[] }[];
  /** The rest of the current bucket, newest first. */
  #next: Item[] = [];

  constructor(
    state: StoreState,
    private readonly end: number,
  ) {
    const buckets = new Map<number, { queues: string[]; rows: Row[] }>();
    for (const queue of state.queues.values())
      queue.forEachRow((row) => {
        const oldest = oldestOffsetOf(row);
        if (oldest >= end) return;
        const index = Math.floor(oldest / BUCKET_OFFSETS);
        let bucket = buckets.get(index);
        if (bucket === undefined) buckets.set(index, (bucket = { queues: [], rows: [] }));
        bucket.queues.push(queue.name);
        bucket.rows.push(row);
      });
    this.#buckets = [...buckets].toSorted(([a], [b]) => b - a).map(([, bucket]) => bucket);
  }

  /** The lowest offset that a remaining row needs, or `end`. */
  get oldest(): number {
    if (this.#next.length === 0) {
      const { queues = [], rows = [] } = this.#buckets.pop() ?? {};
      this.#next = rows.map((row, index) => ({ queue: queues[index] as string, row, oldest: oldestOffsetOf(row) }));
      this.#next.sort((a, b) => b.oldest - a.oldest);
    }
    return Math.min(this.#next.at(-1)?.oldest ?? Infinity, this.end);
  }

  /** At least one row, unless none remains. */
  take(maxBytes: number): Item[] {
    const taken: Item[] = [];
    for (let bytes = 0; (bytes < maxBytes || taken.length === 0) && this.oldest < this.end;) {
      const item = this.#next.pop() as Item;
      taken.push(item);
      bytes += logBytesOf(item.row);
    }
    return taken;
  }
}
