import { pauseInBackground, type WaitSignal } from '../../../foundation/common/async/index.js';
import { ErrorCode, MmmqError, type QueueLog, type QueueLogger } from '../../../foundation/core/index.js';
import {
  type ChangeSet,
  type ClientOptions,
  type ConnectedClient,
  countActivity,
  DEFAULT_LIMITS,
  type EventId,
  firstStepOf,
  handOverLocks,
  hasEventsAfter,
  isBusy,
  isRead,
  localJobs,
  markClosed,
  type Operation,
  type OperationContext,
  type OperationName,
  OPERATIONS,
  type QueueAccess,
  type QueueCall,
  type QueueLimits,
  recoverFromCrash,
  type ReserveTier,
  runSteps,
  skipLostIds,
  storeEvents,
  type StoreState,
  suspectsNotice,
  Transaction,
  Unfinished,
  UnreadError,
  Waiters,
  workInMs,
} from '../model/index.js';
import { assertMayUse, Receipts } from '../protocol/index.js';
import { type Call, GroupCommit, isDiskFull, type Settled } from './group-commit.js';
import { type Caller, LargeRemovals } from './large-removals.js';
import { BlobCache } from './log/index.js';
import { MemoryGuard } from './memory-guard.js';
import { OperationContexts } from './operation-contexts.js';
import { QueueCompaction } from './queue-compaction.js';
import { type ErasureTiming, QueueErasure } from './queue-erasure.js';
import type { IndexOptions } from './row-index/index.js';

/** How long a closing worker waits for {@link QueueStore.onWorkersClosed} to mark its active jobs. */
const MARK_WAIT_MS = 2_000;
/** The store's own changes never exceed a limit. */
const NO_LIMITS: QueueLimits = { ...DEFAULT_LIMITS, maxQueues: Infinity };

export interface QueueStoreOptions {
  readonly logger: QueueLogger;
  /** Whether time during which this process could not run counts against a lock. */
  readonly hasStrictLocks?: boolean;
  /** Where rows go that memory should not hold. */
  readonly index?: IndexOptions | undefined;
  /** By default, the size of this process's heap. */
  readonly heapBytes?: number | undefined;
  /** For a store in a thread: whether its process is blocked. That time does not count against its locks. */
  readonly isOwnProcessBlocked?: (() => boolean) | undefined;
  /** The result of {@link QueueStore.handOver}, if the store has moved within its process. */
  readonly ownLocks?: readonly string[] | undefined;
  /** Replaced in tests. */
  readonly erasureTiming?: Partial<ErasureTiming>;
  /** Replaced in tests: the bytes of rows that one step of a removal deletes. */
  readonly stepBytes?: number | undefined;
}

/** All job queues of one log. See docs/internals/job-queues.md. */
export class QueueStore implements QueueAccess {
  readonly #texts: BlobCache;
  readonly #commit: GroupCommit;
  readonly #compaction: QueueCompaction;
  readonly #memory: MemoryGuard;
  readonly #erasure: QueueErasure;
  readonly #removals: LargeRemovals;
  readonly #contexts: OperationContexts;
  /** The operations of compactions and erasures. Their changes leave nothing new to erase. */
  readonly #upkeep = new WeakSet<Transaction>();
  readonly #workers = new Waiters();
  readonly #eventReaders = new Waiters();
  readonly #receipts = new Receipts();
  readonly #own: OperationContext;
  readonly #clients = new Set<ConnectedClient>();
  /**
   * Whether a job that a crash has interrupted was still unfinished after the last change. Such a job holds up the
   * other queues too, so the next change must wake the workers of all queues.
   */
  #hadSuspects = false;
  /** What the store must write after it has opened, until that is durable. */
  #recovery: ((tx: Transaction) => void) | undefined;
  #isClosed = false;

  private constructor(
    private readonly log: QueueLog,
    {
      logger,
      hasStrictLocks = false,
      isOwnProcessBlocked,
      index,
      heapBytes,
      erasureTiming,
      stepBytes,
    }: QueueStoreOptions,
  ) {
    const texts = new BlobCache(log);
    this.#texts = texts;
    this.#contexts = new OperationContexts(texts, {
      hasStrictLocks,
      isOwnProcessBlocked,
      stepBytes,
      hasLocks: () => this.state.lockCount > 0,
      isHolding: () => this.#commit.isHolding,
    });
    this.#own = this.#contexts.of({ limits: NO_LIMITS });
    this.#memory = new MemoryGuard(logger, heapBytes);
    this.#commit = new GroupCommit({
      log,
      texts,
      logger,
      index,
      heapBytes,
      seal: (changeSet) => this.#seal(changeSet),
      onChange: (tx) => this.#onChange(tx),
      onRead: (change) => this.#compaction.observeRead(change),
      onSaved: () => this.#measure(),
      onSettled: (outcome) => this.#onSettled(outcome),
    });
    this.#removals = new LargeRemovals(this.#commit, (step) =>
      this.#remove({ run: step, reserveTier: 'remove', context: this.#own }),
    );
    const run = <Result>(operation: (tx: Transaction) => Result): Promise<Result> => this.#runUpkeep(operation);
    const saveIndex = (): Promise<void> => this.#commit.saveIndex();
    const lacksDisk = (): boolean => this.#memory.lacksDisk(this.state);
    const { keeper } = this.#commit;
    this.#compaction = new QueueCompaction({ log, texts, logger, keeper, saveIndex, lacksDisk, run });
    this.#erasure = new QueueErasure({
      log,
      logger,
      timing: erasureTiming,
      liveBytes: () => this.state.liveBytes,
      finishRemovals: () => this.#removals.finish(),
      compactAll: () => this.compact(),
      run,
    });
  }

  /**
   * Reads the log. The store owns it from now on, and closes it if this fails.
   * @throws {MmmqError} QUEUE_LIMIT if the rows do not fit this process's heap
   */
  static async open(log: QueueLog, options: QueueStoreOptions): Promise<QueueStore> {
    const store = new QueueStore(log, options);
    let hasCrashedAgain = false;
    try {
      const lostAt = await store.#commit.open();
      store.#recovery = (tx) => {
        if (lostAt !== undefined) skipLostIds(tx, lostAt);
        hasCrashedAgain = recoverFromCrash(tx, options.ownLocks);
      };
    } catch (error) {
      await store.close();
      throw error;
    }
    store.#memory.update(store.state);
    // This empty call stores the recovery. On a full disk it fails, but the store still opens and can be read.
    await store.#submit({ run: () => undefined, reserveTier: 'remove', context: store.#own }).catch(() => undefined);
    const notice = hasCrashedAgain ? suspectsNotice(store.state) : undefined;
    if (notice !== undefined) options.logger.warn(notice);
    store.#removals.start();
    store.#compaction.consider();
    await store.#erasure.start();
    return store;
  }

  /** Includes changes that are not durable yet. */
  get state(): StoreState {
    return this.#commit.state;
  }

  client(options: ClientOptions): QueueCall {
    const { storageRetry, mayUse } = options;
    const context = this.#contexts.of(options);
    const isWorker = storageRetry !== undefined;
    storageRetry?.signal.addEventListener('abort', () => this.#commit.retryHeld());
    return (name, queue, ...args) => {
      if (name === 'eraseRemoved') return this.#erasure.request(args[0] as string) as Promise<never>;
      const [rule, listedTier] = OPERATIONS[name] as readonly [Operation, ReserveTier];
      // On a full disk, adds are refused first. A job's progress or log line would then block it, although its result
      // could still be stored. So a worker's adds use the tier of its other calls.
      const reserveTier = isWorker && listedTier === 'add' ? 'work' : listedTier;
      const callId = this.#isClosed ? undefined : options.callId?.();
      const allowance = options.allowance?.();
      const caller: Caller = { name, queue, args, keepsOrder: !isWorker && !isRead(name) };
      const submit = (operation: Operation): Promise<unknown> => {
        if (this.#isClosed) return Promise.reject(new MmmqError(ErrorCode.CLOSED, 'the job queues are closed'));
        const apply = (tx: Transaction): unknown => {
          const firstChange = tx.changeSet.changes.length;
          tx.admit = (each) => this.#removals.admit(tx, each, caller);
          const result = this.#withTexts(tx, caller, () =>
            this.#memory.run(tx, tx.queue(queue), name, operation, args, isWorker),
          );
          if (mayUse !== undefined) assertMayUse(tx, name, firstChange, mayUse);
          if (result instanceof Unfinished && !this.#isClosed) this.#removals.beginSteps(caller);
          return result;
        };
        const run =
          callId === undefined || isRead(name)
            ? apply
            : (tx: Transaction) => this.#receipts.once(tx, queue, callId, apply);
        const call = { run, reserveTier, context: allowance ? { ...context, allowance } : context, storageRetry };
        return reserveTier === 'remove' ? this.#remove(call, caller) : this.#submit(call);
      };
      const firstStep = firstStepOf(name, args);
      const result = firstStep === undefined ? submit(rule) : runSteps(firstStep, submit);
      if (reserveTier !== 'remove') return result as Promise<never>;
      return result
        .finally(() => this.#removals.endSteps(caller))
        .then((value) => this.#untilDeleted(queue, name).then(() => value)) as Promise<never>;
    };
  }

  waitForWork(queue: string, timeoutMs: number, signal: WaitSignal): Promise<void> {
    return this.#workers.wait(queue, () => workInMs(this.state, queue, Date.now()), timeoutMs, signal);
  }

  waitForEvents(queue: string, after: EventId, timeoutMs: number, signal: WaitSignal): Promise<void> {
    const readyInMs = (): number => (hasEventsAfter(this.state.find(queue), after) ? 0 : Infinity);
    return this.#eventReaders.wait(queue, readyInMs, timeoutMs, signal);
  }

  async connect(client: ConnectedClient): Promise<void> {
    this.#clients.add(client);
  }

  async disconnect(client: ConnectedClient): Promise<void> {
    this.#clients.delete(client);
  }

  async clients(): Promise<ConnectedClient[]> {
    return [...this.#clients];
  }

  /** See {@link markClosed}. It never rejects, and does not wait long for a disk that is stuck. */
  async onWorkersClosed(name: string): Promise<void> {
    const queue = this.state.queues.get(name);
    if (this.#isClosed || queue === undefined || localJobs(queue).length === 0) return;
    const run = (tx: Transaction): void => markClosed(tx, tx.queue(name));
    const stored = this.#submit({ run, reserveTier: 'remove', context: this.#own }).catch(() => undefined);
    await Promise.race([stored, pauseInBackground(MARK_WAIT_MS)]);
  }

  /**
   * Closes a store whose own workers go on as clients of the next one. Their locks stay valid.
   * @returns the names of those locks, also if the disk had no space to mark them
   */
  async handOver(): Promise<string[]> {
    this.#isClosed = true;
    await this.#removals.close();
    await this.#erasure.finish(true);
    let ownLocks: string[] = [];
    const run = (tx: Transaction): void => {
      ownLocks = handOverLocks(tx);
    };
    await this.#submit({ run, reserveTier: 'remove', context: this.#own }).catch(() => undefined);
    await this.close();
    return ownLocks;
  }

  /** Frees all the space of removed jobs now. Otherwise a compaction runs only when it frees enough. */
  compact(): Promise<void> {
    return this.#compaction.compactAll();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#removals.close();
    await this.#erasure.finish(false);
    await this.#compaction.stop();
    await this.#erasure.settled();
    await this.#run(() => undefined, 'copy').catch(() => undefined);
    await this.#commit.saveIndex();
    this.#commit.keeper.close();
    this.#memory.close();
    await this.#texts.settled();
    this.#contexts.stop();
    await this.log.close();
  }

  #withTexts(tx: Transaction, caller: Caller, run: () => unknown): unknown {
    tx.textResults = caller.textResults;
    try {
      return run();
    } catch (error) {
      if (error instanceof UnreadError) this.#removals.awaitTexts(tx, caller, error);
      throw error;
    }
  }

  /** On a full disk, the crash recovery may not be stored at startup. Each write then repeats it until one succeeds. */
  #submit(call: Call): Promise<unknown> {
    const recovery = this.#recovery;
    if (recovery === undefined || call.reserveTier === 'copy') return this.#commit.submit(call);
    const run = (tx: Transaction): unknown => {
      recovery(tx);
      return call.run(tx);
    };
    return this.#commit.submit({ ...call, run }).then((result) => {
      this.#recovery = undefined;
      return result;
    });
  }

  /**
   * A series of removals can fill the disk before a compaction frees their space. A removal then waits and retries.
   * Its queue is busy meanwhile, so that no later call overtakes it.
   * @param caller undefined for a step of a pending removal, whose queues are busy already
   */
  #remove(call: Call, caller?: Caller): Promise<unknown> {
    return this.#submit(call).catch(async (error: unknown) => {
      if (!isDiskFull(error)) throw error;
      if (caller !== undefined && !this.#isClosed) this.#removals.beginSteps(caller);
      await this.#compaction.reclaim();
      if (this.#isClosed) throw error;
      return this.#submit(call);
    });
  }

  /**
   * Delays a removal's response until all its rows are deleted. The removal took effect with its first step, so a
   * failure of the disk here does not reject it.
   */
  async #untilDeleted(queue: string, name: OperationName): Promise<void> {
    if (!isBusy(this.state, queue)) return;
    const caller = { name, queue, args: [], keepsOrder: false };
    const run = (tx: Transaction): void => this.#removals.admit(tx, queue, caller);
    await this.#run(run, 'copy').catch(() => undefined);
  }

  #run<Result>(run: (tx: Transaction) => Result, reserveTier: ReserveTier): Promise<Result> {
    return this.#commit.submit({ run, reserveTier, context: this.#own });
  }

  #runUpkeep<Result>(operation: (tx: Transaction) => Result): Promise<Result> {
    const run = (tx: Transaction): Result => {
      this.#upkeep.add(tx);
      return operation(tx);
    };
    return this.#run(run, 'copy');
  }

  #seal(changeSet: ChangeSet): void {
    const tx = new Transaction(this.state, changeSet, this.#own);
    storeEvents(tx, changeSet.events);
    countActivity(tx, changeSet.events);
    this.#receipts.seal(tx);
    this.#compaction.observe(changeSet.changes);
    for (const { name } of tx.queues) this.#eventReaders.onChange(name);
  }

  #onChange(tx: Transaction): void {
    const { queues } = tx;
    if (!this.#upkeep.has(tx)) this.#erasure.onChange(tx.changeSet);
    if (this.#hadSuspects) this.#workers.onChangeOfAll();
    else for (const { name } of queues) this.#workers.onChange(name);
    this.#hadSuspects = this.state.hasSuspects;
  }

  #measure(): void {
    const { starts } = this.state;
    this.#memory.update(this.state);
    if (starts !== this.state.starts) this.#workers.onChangeOfAll();
  }

  #onSettled(outcome: Settled): void {
    // If the heap is filling, rows are about to move to the index. Measuring before that would stop jobs needlessly.
    if (!this.#commit.keeper.isPressed) this.#measure();
    this.#compaction.onSettled(outcome);
    if (outcome !== 'undone' && outcome !== 'disk-full') this.#removals.start();
    if (outcome !== 'undone') return;
    this.#workers.onChangeOfAll();
    this.#eventReaders.onChangeOfAll();
  }
}
