import { ErrorCode, MmmqError } from '../../../foundation/core/index.js';
import {
  BusyError,
  continueRemovals,
  hasPendingRemovals,
  isBusy,
  type NewJob,
  type OperationName,
  type TextResults,
  type Transaction,
  type UnreadError,
} from '../model/index.js';
import type { GroupCommit } from './group-commit.js';

/** What decides whether a client's call may use a busy queue. Each call has its own object, which identifies it. */
export interface Caller {
  readonly name: OperationName;
  /** The queue that was called. A flow can lead the call to others. */
  readonly queue: string;
  readonly args: readonly unknown[];
  /** Whether later adds must not overtake it. */
  readonly keepsOrder: boolean;
  /** Set once the call has waited for texts. */
  textResults?: TextResults;
}

/**
 * Makes a removal of several steps look like one. Its queues are busy until the last step, and their calls wait. Other
 * queues go on. See docs/internals/job-queues.md.
 */
export class LargeRemovals {
  /** The queues that are busy with a call such as `clean`, which runs its own steps. */
  readonly #stepping = new Map<string, Caller>();
  /**
   * The queues for which calls are waiting. Later calls must wait too, so that they do not overtake those. The value is
   * true if a waiting call has `keepsOrder`, so that even a plain add must wait.
   */
  readonly #awaited = new Map<string, boolean>();
  readonly #reads = new Set<Promise<void>>();
  #running: Promise<void> | undefined;
  #isClosed = false;

  /** @param submit runs a step */
  constructor(
    private readonly commit: GroupCommit,
    private readonly submit: (step: (tx: Transaction) => boolean) => Promise<unknown>,
  ) {}

  /** @throws {BusyError} if the call must wait for the queue */
  admit(tx: Transaction, queue: string, caller: Caller): void {
    const isPending = isBusy(tx.fullState, queue);
    if (!isPending && this.#stepping.size + this.#awaited.size === 0) return;
    if (tx.busyQueues.includes(queue)) return;
    // Two calls such as `clean` could wait for each other's queues forever. So one that has begun its steps waits only
    // for stored removals, not for other calls.
    const hasBegun = this.#stepping.get(caller.queue) === caller;
    const mustWait = !hasBegun && (this.#stepping.has(queue) || this.#awaited.has(queue));
    if (!isPending && !mustWait) return;
    const keepsOrder = this.#awaited.get(queue) === true;
    if (caller.name === 'extendLocks' || (!keepsOrder && isPlainAdd(caller))) return;
    this.#awaited.set(queue, keepsOrder || caller.keepsOrder);
    // A removal may wait for another queue of its flow. Its own queue must then wait too, or an add of the same id
    // could overtake it.
    if (caller.keepsOrder) this.#awaited.set(caller.queue, true);
    if (isPending) queueMicrotask(() => this.start());
    throw new BusyError(queue);
  }

  /** Keeps the caller's queue busy until {@link endSteps}. */
  beginSteps(caller: Caller): void {
    this.#stepping.set(caller.queue, caller);
  }

  endSteps(caller: Caller): void {
    if (this.#stepping.get(caller.queue) !== caller) return;
    this.#stepping.delete(caller.queue);
    this.#resume();
  }

  /** Keeps the queues of a call busy until its texts are read, so that no later call overtakes it. */
  awaitTexts(tx: Transaction, caller: Caller, { results }: UnreadError): void {
    this.beginSteps(caller);
    for (const { name } of tx.queues) this.#awaited.set(name, true);
    const read = this.#resumeWith(caller, results).finally(() => this.#reads.delete(read));
    this.#reads.add(read);
  }

  /**
   * Runs the pending removals, or else releases the waiting calls. After a failure, the next call that must wait calls
   * it again.
   */
  start(): void {
    if (this.#running !== undefined) return;
    if (this.#isClosed) this.#resume(new MmmqError(ErrorCode.CLOSED, 'the job queues are closed'));
    else if (hasPendingRemovals(this.commit.state)) this.finish().catch(() => undefined);
    else if (this.#awaited.size > 0 && this.#stepping.size === 0) this.#resume();
  }

  /** Resolves when no removal is pending. */
  async finish(): Promise<void> {
    if (!this.#isClosed && hasPendingRemovals(this.commit.state)) this.#running ??= this.#run();
    await this.#running;
  }

  /** Finishes the pending removals if the disk lets it, because older versions would show their rows. Never rejects. */
  async close(): Promise<void> {
    while (this.#reads.size > 0) await Promise.all(this.#reads);
    this.#stepping.clear();
    this.#resume();
    await this.finish().catch(() => undefined);
    this.#isClosed = true;
  }

  async #run(): Promise<void> {
    let failure: Error | undefined;
    try {
      do {
        const hasFreedQueue = await this.submit(continueRemovals);
        if (hasFreedQueue === true) this.#resume();
      } while (hasPendingRemovals(this.commit.state));
    } catch (error) {
      failure = error as Error;
      throw error;
    } finally {
      this.#running = undefined;
      this.#resume(failure);
    }
  }

  async #resumeWith(caller: Caller, results: Promise<TextResults>): Promise<void> {
    caller.textResults = await results;
    if (this.#stepping.get(caller.queue) === caller) this.#stepping.delete(caller.queue);
    if (this.#isClosed) this.start();
    else this.#resume();
  }

  #resume(failure?: Error): void {
    this.#awaited.clear();
    this.commit.resumeWaiting(failure);
  }
}

/**
 * Whether an add may run during a removal. Without an id, a parent or deduplication, it reads no stored job, and a
 * removal that has begun spares the jobs that it adds.
 */
function isPlainAdd({ name, args: [jobs] }: Caller): boolean {
  const isPlain = ({ id, parent, deduplication }: NewJob): boolean => !(id ?? parent ?? deduplication);
  return name === 'addJobs' && (jobs as NewJob[]).every(isPlain);
}
