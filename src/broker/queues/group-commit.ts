import { backoffMs, type WaitSignal } from '../../common/async/index.js';
import { type AppendOptions, ErrorCode, isConflict, isTrimmed, MmmqError } from '../../core/index.js';
import { encodeGroup, type QueueLog, type QueueLogger, Replay, type TextCache } from './log/index.js';
import { areTimersFake, clearTimeout, monotonicMs, setImmediate, setTimeout } from './real-timers.js';
import { ChangeSet, type StoreState, type Surroundings, Transaction } from './state/index.js';

/**
 * What a write may take of a full disk, from least to most. Adds are refused first, so that workers can still finish
 * jobs. Removals and compaction come last, because they free the space.
 */
export const SPACES = {
  add: { isPublish: true },
  work: { reserveShare: 0.375 },
  remove: { reserveShare: 0.5 },
  copy: { reserveShare: 0.9375 },
} as const satisfies Record<string, AppendOptions>;
export type Space = keyof typeof SPACES;
const SPACE_ORDER = Object.keys(SPACES) as Space[];

const RETRY_BACKOFF = { initialMs: 20, maxMs: 1_000 };
/** A group that takes longer shows a stuck disk. */
const STUCK_MS = 100;
/** Under fake timers, groups follow each other without the event loop. After this many, it gets a turn. */
const MAX_GROUPS_PER_TURN = 10_000;

/** The side of a call that a worker has. A storage error does not reject its calls: they wait and run again. */
export interface Patience {
  /** Ends the wait. The call is then rejected with the signal's reason. */
  readonly signal: WaitSignal;
  onError(error: Error): void;
}

export interface Call<Result = unknown> {
  /** May run several times. Only the last run counts. */
  readonly run: (tx: Transaction) => Result | Promise<Result>;
  readonly space: Space;
  readonly surroundings: Surroundings;
  readonly patience?: Patience | undefined;
}

interface Pending extends Call {
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: unknown) => void;
  hasChanges: boolean;
  hasThrown: boolean;
  hasReported: boolean;
  outcome: unknown;
}

class Group extends ChangeSet {
  readonly calls: Pending[] = [];
}

/** `added` is a stored group that needed none of the disk's reserve. `followed` is a group of another writer. */
export type Settled = 'added' | 'stored' | 'undone' | 'disk-full' | 'followed';

export interface GroupCommitOptions {
  readonly log: QueueLog;
  readonly texts: TextCache;
  readonly logger: QueueLogger;
  /** Adds the last changes to a group before it is encoded. */
  seal(changeSet: ChangeSet): void;
  /** Called with each run of a call that has changed something. The change is not durable yet. */
  onChange(tx: Transaction): void;
  /** Called after changes were stored, undone or read from the log. */
  onSettled(outcome: Settled): void;
}

/**
 * Runs calls against the state at once, and releases their results when the state is durable. The calls that arrive
 * during one append form the next group. A read joins a group too, so it never shows what a crash could take back.
 *
 * If an append fails, its group and the open one are undone. The state then follows the log again, and the calls are
 * rejected, held or run again. On a full disk, they run in smaller groups, so that none waits for the space of another.
 */
export class GroupCommit {
  #replay: Replay;
  #open = new Group();
  #isFlushing = false;
  /** The calls that wait while the state catches up with the log. Undefined when calls run. */
  #backlog: Pending[] | undefined;
  #held: Pending[] = [];
  #retryTimer: NodeJS.Timeout | undefined;
  #failures = 0;
  #groupsThisTurn = 0;
  #groupBeganAtMs = 0;
  /** After a group has found the disk full: the most calls of the backlog that share a group. */
  #maxCalls: number | undefined;

  constructor(private readonly options: GroupCommitOptions) {
    this.#replay = new Replay(options.log, options.logger);
  }

  get state(): StoreState {
    return this.#replay.state;
  }

  get appliedOffset(): number {
    return this.#replay.nextOffset;
  }

  /** Whether calls of workers wait for the storage. */
  get isHolding(): boolean {
    if (this.#held.length > 0) return true;
    return this.#isFlushing && (this.#failures > 0 || monotonicMs() - this.#groupBeganAtMs > STUCK_MS);
  }

  /** Reads the log. @returns the offset of the last damage that may have cost changes */
  async open(): Promise<number | undefined> {
    await this.#replay.readOn();
    return this.#replay.lostAt;
  }

  submit<Result>({ run, space, surroundings, patience }: Call<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#run({
        run,
        space,
        surroundings,
        patience,
        resolve: resolve as (result: unknown) => void,
        reject,
        hasChanges: false,
        hasThrown: false,
        hasReported: false,
        outcome: undefined,
      });
    });
  }

  /** Rejects the held calls whose patience has ended, and runs the others again. */
  retryHeld(): void {
    clearTimeout(this.#retryTimer);
    this.#retryTimer = undefined;
    for (const call of this.#held.splice(0))
      if (call.patience?.signal.aborted === true) call.reject(call.patience.signal.reason);
      else this.#run(call);
  }

  #run(call: Pending): void {
    if (this.#backlog !== undefined) this.#backlog.push(call);
    else this.#runInOpenGroup(call);
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    void this.#flush();
  }

  #runInOpenGroup(call: Pending): void {
    const { state } = this;
    const group = this.#open;
    const [changeCount, eventCount] = [group.changes.length, group.events.length];
    const tx = new Transaction(state, group, call.surroundings);
    try {
      call.outcome = call.run(tx);
      call.hasThrown = false;
      // Nothing awaits it before the sync, or at all if the group is undone.
      if (call.outcome instanceof Promise) call.outcome.catch(() => undefined);
    } catch (error) {
      group.undo(state, changeCount, eventCount);
      [call.outcome, call.hasThrown] = [error, true];
    }
    for (const queue of tx.queues) if (state.queues.get(queue.name) === queue) state.prune(queue);
    call.hasChanges = group.size > changeCount + eventCount;
    group.calls.push(call);
    if (call.hasChanges) this.options.onChange(tx);
  }

  async #flush(): Promise<void> {
    do {
      this.#groupBeganAtMs = monotonicMs();
      await this.#nextTurn();
      if (this.#backlog !== undefined && (await this.#catchUp())) this.#runBacklog();
      const group = this.#open;
      this.#open = new Group();
      const failure = group.size === 0 ? undefined : await this.#store(group);
      if (failure !== undefined) this.#fail(group, failure);
      else for (const { hasThrown, outcome, resolve, reject } of group.calls) (hasThrown ? reject : resolve)(outcome);
    } while (this.#open.calls.length > 0 || (this.#backlog?.length ?? 0) > 0);
    this.#isFlushing = false;
  }

  /** Lets the callers that were just released, and the workers that were just woken, join the group. */
  #nextTurn(): Promise<void> {
    // A test that advances fake timers expects the jobs that became due to run meanwhile.
    if (areTimersFake() && this.#groupsThisTurn < MAX_GROUPS_PER_TURN) {
      if ((this.#groupsThisTurn += 1) === 1) setImmediate(() => (this.#groupsThisTurn = 0));
      return Promise.resolve();
    }
    return new Promise((resolve) => setImmediate(resolve));
  }

  /** Never throws. */
  async #store(group: Group): Promise<Error | undefined> {
    const { log, texts } = this.options;
    const replay = this.#replay;
    const space = spaceOf(group);
    try {
      this.options.seal(group);
      const at = replay.nextOffset;
      const encoded = encodeGroup(replay.state, group.changes, replay.group + 1, at);
      const { offsets, failure } = await log.appendAt(at, encoded.payloads, SPACES[space]);
      if (failure !== undefined && offsets.length < encoded.requiredCount) return failure;
      replay.pass(encoded, at + offsets.length);
      texts.keep(encoded.texts);
    } catch (error) {
      return error as Error;
    }
    if (this.#held.length === 0) this.#failures = 0;
    if (this.#maxCalls !== undefined) this.#maxCalls = space === 'add' ? undefined : 2 * this.#maxCalls;
    this.options.onSettled(space === 'add' ? 'added' : 'stored');
    return undefined;
  }

  #fail(group: Group, failure: Error): void {
    const later = this.#open;
    this.#open = new Group();
    later.undo(this.state);
    group.undo(this.state);
    const isFull = isDiskFull(failure);
    const space = spaceOf(group);
    const writers = group.calls.filter((call) => call.hasChanges).length;
    // A smaller write, or one that may take more of the disk, gets its own chance. Adds fail together.
    const isToBlame = (call: Pending): boolean =>
      isFull ? writers === 1 || call.space === 'add' : !isConflict(failure);
    const backlog: Pending[] = [];
    for (const call of group.calls)
      if (call.hasChanges && isToBlame(call)) this.#rejectOrHold(call, isFull ? diskFullError(failure) : failure);
      else backlog.push(call);
    if (isFull) this.#maxCalls = space === 'add' ? (this.#maxCalls ?? Infinity) : Math.ceil(writers / 2);
    this.#backlog = backlog.concat(later.calls, this.#backlog ?? []);
    this.options.onSettled(isFull ? 'disk-full' : 'undone');
  }

  /** Applies what the failed append, or another writer, has left in the log. @returns whether that worked */
  async #catchUp(): Promise<boolean> {
    const { log, logger } = this.options;
    const { group } = this.#replay;
    try {
      await this.#replay.readOn().catch(async (error: unknown) => {
        if (!isTrimmed(error)) throw error;
        const replay = new Replay(log, logger);
        await replay.readOn();
        this.#replay = replay;
      });
    } catch (error) {
      for (const call of this.#backlog?.splice(0) ?? []) this.#rejectOrHold(call, error as Error);
      return false;
    } finally {
      if (this.#replay.group !== group) this.options.onSettled('followed');
    }
    return true;
  }

  #runBacklog(): void {
    const backlog = this.#backlog ?? [];
    const calls = backlog.splice(0, this.#maxCalls === undefined ? Infinity : leadingCount(backlog, this.#maxCalls));
    if (backlog.length === 0) this.#backlog = this.#maxCalls = undefined;
    for (const call of calls) this.#runInOpenGroup(call);
    this.options.onSettled('undone');
  }

  #rejectOrHold(call: Pending, failure: Error): void {
    const { patience } = call;
    if (patience === undefined) return call.reject(failure);
    if (patience.signal.aborted) return call.reject(patience.signal.reason);
    this.#held.push(call);
    this.#retryTimer ??= setTimeout(() => this.retryHeld(), backoffMs((this.#failures += 1), RETRY_BACKOFF));
    if (!call.hasReported) patience.onError(failure);
    call.hasReported = true;
  }
}

/** The number of leading calls that may take the same space. Adds need no limit. */
function leadingCount(calls: readonly Pending[], maxCount: number): number {
  const space = calls[0]?.space;
  const other = calls.findIndex((call) => call.space !== space);
  return Math.min(other === -1 ? Infinity : other, space === 'add' ? Infinity : maxCount);
}

/** The least that any change of the group may take. */
function spaceOf({ calls }: Group): Space {
  return SPACE_ORDER.find((space) => calls.some((call) => call.hasChanges && call.space === space)) ?? 'add';
}

export function isDiskFull(error: unknown): boolean {
  return error instanceof MmmqError && error.code === ErrorCode.DISK_FULL;
}

function diskFullError(cause: Error): MmmqError {
  return new MmmqError(
    ErrorCode.DISK_FULL,
    `the disk of the job queues is full, so nothing was stored; remove jobs or free disk space (${cause.message})`,
    { cause },
  );
}
