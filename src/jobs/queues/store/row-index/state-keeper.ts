import { crc32 } from 'node:zlib';
import { monotonicMs, nextTurn, pauseInBackground } from '../../../../foundation/common/async/index.js';
import { ErrorCode, errorMessage, isTrimmed, MmmqError, type QueueLogger } from '../../../../foundation/core/index.js';
import { type Change, HEAP_BYTES, HEAP_LIMIT_BYTES, type StoreState } from '../../model/index.js';
import { type ReadableLog, Replay } from '../log/index.js';
import { hasSqlite, indexFileBytes, indexFileExists, removeIndexFile } from './index-file.js';
import { type Checkpoint, IndexWriter } from './index-writer.js';
import { SpareFile } from './spare-file.js';
import { isFull, SqliteRowIndex } from './sqlite.row-index.js';

const MIB = 1024 * 1024;
/** The store does not open if its state takes more than this share of the heap. */
const MAX_LOADED_SHARE = 0.75;
/**
 * The index normally leaves some disk space free. But a load fails if the state outgrows the heap. So above this share
 * of the heap, the index of a state that is being loaded may use that space too.
 */
const CRAMPED_SHARE = 0.68;
/** If the state takes more than this share of the heap, rows are saved to the index before further calls run. */
const PRESSED_SHARE = 0.25;
/** The index is brought up to date after this many entries of the log, so a start replays few. */
const MAX_UNSAVED_ENTRIES = 20_000;
/**
 * The assumed size of a row. A save takes further steps while the unsaved rows would fill `startBytes` at this size.
 */
const SMALL_ROW_BYTES = 256;
/** An index up to this size is checked before it is used. A larger one is checked in the background. */
const CHECK_FIRST_BYTES = 2 * MIB;
const SLICE_MS = 5;
const BACKGROUND_PAUSE_MS = 45;

export interface IndexOptions {
  readonly directory: string;
  /** The index is created when the rows take this much of the heap. */
  readonly startBytes?: number;
  /** The most rows that one transaction writes. It blocks the event loop. */
  readonly stepRows?: number;
  /** The index leaves this much of the disk free, because the log needs it more. */
  readonly minFreeBytes?: number;
  /** What idle queues may take of the heap. */
  readonly cacheBytes?: number;
}

const INDEX_DEFAULTS = {
  startBytes: Math.min(32 * MIB, HEAP_BYTES / 8),
  stepRows: 1_000,
  // When the disk fills, its reserve is released and frees this much. Removals need half of it to stay free.
  minFreeBytes: 8 * MIB,
  cacheBytes: HEAP_BYTES / 8,
};

export interface StateKeeperOptions {
  readonly log: ReadableLog & { freeBytes(): Promise<number | undefined> };
  readonly logger: QueueLogger;
  /** Without it, or without `node:sqlite`, all rows stay in memory. */
  readonly index?: IndexOptions | undefined;
  readonly heapBytes?: number | undefined;
  /** Called when the state has become invalid. {@link StateKeeper.catchUp} replaces it. */
  onDamage?(): void;
}

/** Loads the state from the index and the log, and decides when rows move from memory to the index. */
export class StateKeeper {
  replay: Replay;
  /** While the state is being loaded or rebuilt: the replay that will replace {@link replay}. */
  loading: Replay | undefined;
  /** Undefined once the index has proved unusable. */
  #settings: Required<IndexOptions> | undefined;
  #index: SqliteRowIndex<Checkpoint> | undefined;
  readonly #writer: IndexWriter;
  #isClosed = false;

  constructor(private readonly options: StateKeeperOptions) {
    this.replay = new Replay(options.log, options.logger);
    this.#settings = options.index && { ...INDEX_DEFAULTS, ...options.index };
    this.#writer = new IndexWriter(this.#settings?.minFreeBytes ? new SpareFile(this.#settings.directory) : undefined);
  }

  get state(): StoreState {
    return this.replay.state;
  }

  get isDamaged(): boolean {
    return this.state.index?.damage !== undefined && !this.#isClosed;
  }

  /** The log can be trimmed up to here without making the next start rebuild the index. */
  get savedOffset(): number {
    return this.#index === undefined ? Infinity : (this.#index.checkpoint?.complete?.recordOffset ?? 0);
  }

  get isSaveDue(): boolean {
    return this.#isDue(this.replay);
  }

  /** Whether further calls should wait for a save, because their rows could fill the heap. */
  get isPressed(): boolean {
    return this.#isPressed(this.state) && this.isSaveDue;
  }

  /** @throws {MmmqError} QUEUE_LIMIT if the state does not fit the heap */
  async open(): Promise<void> {
    const settings = this.#settings;
    if (settings === undefined || !indexFileExists(settings.directory)) return this.#rebuild(undefined);
    if (hasSqlite()) {
      const problem = await this.#resume(settings);
      return problem === undefined ? undefined : this.#rebuild(problem);
    }
    // Without SQLite, this process cannot update the index, which would then keep the jobs that it removes. So the
    // index is deleted. That comes last, so that a process that cannot open the queues leaves it intact.
    this.#settings = undefined;
    await this.#rebuild(undefined);
    this.#dropIndex(settings);
  }

  /**
   * Applies the log up to its end. The state must hold no change that is not in the log.
   * @param onPut sees each new version of a row before it is applied, unless the state is replaced
   */
  async catchUp(onPut?: (change: Change) => void): Promise<void> {
    const old = this.state;
    try {
      if (!this.isDamaged) await this.replay.readOn(onPut);
      if (!this.isDamaged) return;
    } catch (error) {
      if (!isTrimmed(error)) throw error;
    }
    await this.#rebuild(old.index && (old.index.damage ?? 'another process has compacted the log'));
    keepLocks(old, this.state);
  }

  /** Makes the next steps save all rows that have changed so far. */
  beginRound(): void {
    const { state, mark } = this.replay;
    if (this.#index !== undefined && mark !== undefined && mark.recordOffset !== this.savedOffset)
      this.#writer.beginRound(state, mark);
  }

  get isInRound(): boolean {
    return (this.#writer.isInRound || this.#index === undefined) && this.isSaveDue;
  }

  /**
   * Saves one step of rows to the index, and further steps while too many are left. Every change must be durable, and
   * none may be made meanwhile. Never throws.
   */
  async save(): Promise<void> {
    const maxUnsaved = (this.#settings?.startBytes ?? 0) / SMALL_ROW_BYTES;
    while (this.isSaveDue) {
      await this.#saveStep(this.replay);
      if (this.state.unsavedCount <= maxUnsaved && !this.#isPressed(this.state)) return;
      await nextTurn();
    }
  }

  /** Reads the whole index, which shows any damage. */
  async check(isStopped: () => boolean): Promise<void> {
    if (this.#index !== undefined) await runSteps(this.#index.check(), nextTurn, isStopped);
  }

  /**
   * Frees the index's unused space.
   * @param isErasure whether it also overwrites every trace of removed rows
   * @returns false if it was stopped before it had overwritten those traces
   */
  async shrink(isStopped: () => boolean, isErasure: boolean): Promise<boolean> {
    if (this.#index !== undefined) await runSteps(this.#index.shrink(), nextTurn, isStopped);
    this.#writer.spare?.fit(this.#index?.fileBytes ?? 0, 0);
    if (this.#index === undefined || !isErasure) return true;
    return runSteps(this.#index.erase(), nextTurn, isStopped);
  }

  /** See `SqliteRowIndex.isErasureBlocked`. */
  get isErasureBlocked(): boolean {
    return this.#index?.isErasureBlocked === true;
  }

  /** Never throws. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#settings = undefined;
    if (this.#index?.damage !== undefined) this.#dropIndex(this.options.index);
    this.#index?.close();
  }

  #isDue({ state, lastRecord }: Replay): boolean {
    const settings = this.#settings;
    if (settings === undefined || lastRecord === undefined || state.index?.damage !== undefined) return false;
    const isDue =
      this.#index === undefined
        ? state.heapBytes > settings.startBytes
        : this.#writer.isInRound ||
          state.unsavedCount >= (this.#isPressed(state) ? 1 : settings.stepRows) ||
          lastRecord.offset - this.savedOffset > MAX_UNSAVED_ENTRIES;
    return isDue && this.#writer.mayTry(state);
  }

  get #heapLimitBytes(): number {
    return this.options.heapBytes ?? HEAP_LIMIT_BYTES;
  }

  #isPressed({ heapBytes }: StoreState): boolean {
    return heapBytes > PRESSED_SHARE * (this.options.heapBytes ?? HEAP_BYTES);
  }

  /** @returns why the index cannot be used */
  async #resume({ directory, cacheBytes }: Required<IndexOptions>): Promise<string | undefined> {
    const { log, logger } = this.options;
    let index: SqliteRowIndex<Checkpoint>;
    try {
      index = this.#openIndex(directory);
    } catch (error) {
      return errorMessage(error);
    }
    const { checkpoint } = index;
    if (checkpoint === undefined || checkpoint.complete === null) return 'it is incomplete';
    const [offset, checksum] = checkpoint.lastRecord;
    if (checkpoint.complete.recordOffset < log.firstOffset) return 'the log has been compacted without it';
    const payload = offset < log.nextOffset && (await log.read(offset, { maxCount: 1, maxBytes: MIB }))[0]?.payload;
    if (!payload || crc32(payload) !== checksum) return 'it belongs to another state of the log';
    const isSmall = index.fileBytes <= CHECK_FIRST_BYTES;
    if (isSmall) await this.check(() => false);
    const replay = new Replay(log, logger, checkpoint.complete);
    replay.state.seq = checkpoint.seq;
    replay.state.eventMs = checkpoint.eventMs;
    replay.state.restore(index, cacheBytes, () => this.#assertFits(replay.state));
    await this.#read(replay);
    if (index.damage !== undefined) return index.damage;
    this.replay = replay;
    if (!isSmall)
      void runSteps(
        index.check(),
        () => pauseInBackground(BACKGROUND_PAUSE_MS),
        () => false,
      );
    return undefined;
  }

  /** @param problem what is wrong with the index that exists */
  async #rebuild(problem: string | undefined): Promise<void> {
    const { logger } = this.options;
    if (problem !== undefined)
      logger.warn(`rebuilding the index of the job queues from their log, since ${problem}; no job is lost`);
    for (;;) {
      this.#writer.replacedBytes = this.#settings === undefined ? 0 : indexFileBytes(this.#settings.directory);
      const replay = await this.#replayAll().finally(() => (this.#writer.replacedBytes = 0));
      const damage = replay.state.index?.damage;
      if (damage === undefined) {
        this.replay = replay;
        return;
      }
      this.#dropIndex(this.#settings);
      this.#giveUp(damage);
    }
  }

  /** Replaces the index. A compaction's trim may be in flight when this begins, and the replay then begins again. */
  async #replayAll(): Promise<Replay> {
    const { log, logger } = this.options;
    for (;;) {
      this.#dropIndex(this.#settings);
      const { firstOffset } = log;
      const replay = new Replay(log, logger);
      try {
        await this.#read(replay);
        return replay;
      } catch (error) {
        if (!isTrimmed(error) || log.firstOffset === firstOffset) throw error;
      }
    }
  }

  /** Replays the log in bounded memory. It ends early if the index fails. */
  async #read(replay: Replay): Promise<void> {
    const { state } = replay;
    const afterRead = async (): Promise<boolean> => {
      while (this.#isDue(replay)) {
        await this.#saveStep(replay);
        await nextTurn();
      }
      state.unloadIdle();
      this.#assertFits(state);
      return state.index?.damage === undefined;
    };
    this.loading = replay;
    await replay.readOn(undefined, afterRead).finally(() => (this.loading = undefined));
  }

  #assertFits({ heapBytes: bytes, isIndexFull }: StoreState): void {
    const heapBytes = this.#heapLimitBytes;
    if (bytes <= MAX_LOADED_SHARE * heapBytes) return;
    const remedy = hasSqlite() ? '' : ', or use Node 26, which keeps most jobs on disk';
    const forIndex = isIndexFull ? 'free disk space for their index, ' : '';
    throw new MmmqError(
      ErrorCode.QUEUE_LIMIT,
      `the job queues do not fit this process's heap of ${Math.round(heapBytes / MIB)} MB, so it has not opened ` +
        `them; no job is lost; ${forIndex}raise its --max-old-space-size, start a process with a larger heap ` +
        `first${remedy}`,
    );
  }

  async #saveStep(replay: Replay): Promise<void> {
    const freeBytes = (await this.options.log.freeBytes().catch(() => undefined)) ?? Infinity;
    if (this.#index === undefined && !hasSqlite()) this.#settings = undefined;
    const settings = this.#settings;
    const { state, mark, lastRecord } = replay;
    if (settings === undefined || mark === undefined || lastRecord === undefined) return;
    const isCramped = replay === this.loading && state.heapBytes > CRAMPED_SHARE * this.#heapLimitBytes;
    const create = (): SqliteRowIndex<Checkpoint> | undefined => this.#createIndex(settings, state);
    const isSavedInOrder = this.#writer.step(this.#index, create, replay, { ...settings, freeBytes, isCramped });
    state.isIndexFull = !isSavedInOrder && this.#settings !== undefined;
  }

  #createIndex(
    { directory, cacheBytes }: Required<IndexOptions>,
    state: StoreState,
  ): SqliteRowIndex<Checkpoint> | undefined {
    try {
      removeIndexFile(directory);
      state.attach(this.#openIndex(directory), cacheBytes);
    } catch (error) {
      if (!isFull(error)) this.#giveUp(errorMessage(error));
    }
    return this.#index;
  }

  #openIndex(directory: string): SqliteRowIndex<Checkpoint> {
    const index = SqliteRowIndex.open<Checkpoint>(directory, () => {
      if (index === this.state.index) this.options.onDamage?.();
    });
    this.#index = index;
    return index;
  }

  #dropIndex(settings: IndexOptions | undefined): void {
    this.#index?.close();
    this.#index = undefined;
    this.#writer.reset();
    try {
      if (settings !== undefined && indexFileExists(settings.directory)) removeIndexFile(settings.directory);
    } catch (error) {
      this.#giveUp(errorMessage(error));
    }
  }

  #giveUp(cause: string): void {
    this.options.logger.warn(
      `cannot use an index of the job queues in ${this.options.index?.directory} (${cause}), so all jobs stay in ` +
        'memory until the next start; check its disk and its permissions',
    );
    this.#settings = undefined;
  }
}

/**
 * Copies each lock's expiry by the running clock to a rebuilt state, because the log does not store it. Without it, a
 * lock whose wall-clock time ran out during the rebuild would count as expired.
 */
function keepLocks(old: StoreState, state: StoreState): void {
  for (const queue of state.queues.values())
    for (const { key, lock } of queue.lists.active.slice()) {
      const known = old.queues.get(queue.name)?.jobs.inMemory.get(key)?.lock;
      if (lock !== undefined && known?.token === lock.token)
        Object.assign(lock, { expiresAtRunningMs: known.expiresAtRunningMs });
    }
}

/** Lets the event loop run between slices of the steps. @returns false if it was stopped */
async function runSteps(steps: Iterable<void>, pause: () => Promise<void>, isStopped: () => boolean): Promise<boolean> {
  let sliceEndMs = monotonicMs() + SLICE_MS;
  for (const _ of steps) {
    if (isStopped()) return false;
    if (monotonicMs() < sliceEndMs) continue;
    await pause();
    sliceEndMs = monotonicMs() + SLICE_MS;
  }
  return true;
}
