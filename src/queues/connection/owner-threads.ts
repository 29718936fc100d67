import { randomUUID } from 'node:crypto';
import { areTimersFake } from '../../common/async/index.js';
import { isEarlyBun } from '../../common/packaging/index.js';
import { errorMessage, type QueueLogger } from '../../core/index.js';
import { SharedDirectory } from '../../engines/file/index.js';
import { HEAP_BYTES, HEAP_LIMIT_BYTES } from '../model/index.js';
import { OwnerThread } from './owner-thread.js';
import { isHeapFailure, type RecentHeapFailure } from './recent-heap-failure.js';

/** After this many threads have failed, the store stays where it works. */
const MAX_FAILURES = 3;
const INSTALL_REMEDY = 'if it is bundled, install mmmq beside the bundle or mark it as external';

export interface ThreadsOptions {
  /** A real path. */
  readonly dir: string;
  readonly logger: QueueLogger;
  readonly heapFailure: RecentHeapFailure;
  /** False while a connection of this process has `serve: false`. */
  mayServe(): boolean;
}

/** Decides whether the store of a shared directory moves to a thread, and looks after that thread. */
export class OwnerThreads {
  /** See `ThreadInput.hostKey`. */
  readonly hostKey: string = randomUUID();
  #thread: OwnerThread | undefined;
  #failures = 0;

  constructor(private readonly options: ThreadsOptions) {}

  /**
   * Starts a thread while this process still has the store. Call {@link takeOver} or {@link close} after it.
   * @returns whether the thread has claimed the directory, or undefined if the store stays for now
   */
  start(): Promise<boolean> | undefined {
    if (this.#thread !== undefined || this.#failures >= MAX_FAILURES || !this.#isWanted) return undefined;
    // A thread would not follow the fake timers of a test.
    if (areTimersFake()) return undefined;
    if (isEarlyBun()) {
      this.#cannotStart('this Bun may crash when one ends', 'use Bun 1.5 or later');
      return undefined;
    }
    const { dir, logger } = this.options;
    try {
      const thread = new OwnerThread({ dir, hostKey: this.hostKey }, logger);
      this.#thread = thread;
      void thread.ended.then((failure) => this.#onEnded(thread, failure));
      return thread.ready;
    } catch (error) {
      this.#cannotStart(error);
      return undefined;
    }
  }

  /**
   * Gives the directory, which this process has released, to the thread that was started for it, if any.
   * @param ownLocks from `QueueStore.handOver`
   */
  takeOver(ownLocks: readonly string[]): void {
    if (this.#thread?.hasTurn !== false) return;
    if (this.#isWanted) this.#thread.open(ownLocks);
    else void this.close(true);
  }

  /** See `QueueStore.onWorkersClosed`. */
  async onWorkersClosed(queue: string): Promise<void> {
    await this.#thread?.onWorkersClosed(queue);
  }

  /** Never rejects. @param isHandover whether this process's workers go on as clients of the next owner */
  async close(isHandover: boolean): Promise<void> {
    await this.#thread?.close(isHandover);
  }

  /** A broker in this process shares its engine with the store, so they need the same thread. */
  get #isWanted(): boolean {
    return this.options.mayServe() && !SharedDirectory.hasBroker(this.options.dir);
  }

  #onEnded(thread: OwnerThread, failure: Error | undefined): void {
    const { dir, logger, heapFailure } = this.options;
    this.#thread = undefined;
    if (failure === undefined) return;
    // A thread has only the budget. A store that was filled with a larger one may still fit the main thread.
    if (isHeapFailure(failure) && HEAP_BYTES < HEAP_LIMIT_BYTES)
      return this.#cannotStart('they exceed their memory budget', 'remove jobs or add memory, and then restart it');
    if (heapFailure.note(failure)) return;
    if (!thread.hasTurn) return this.#cannotStart(failure);
    this.#failures += 1;
    logger.error(
      `the thread of the job queues in ${dir} has failed (${errorMessage(failure)}): no stored job is lost and the ` +
        'queues open again, but the jobs that are active in this process may run twice' +
        (this.#failures < MAX_FAILURES ? '' : '; until it restarts, this process uses its main thread for them'),
    );
  }

  #cannotStart(error: unknown, remedy: string = INSTALL_REMEDY): void {
    this.#failures = MAX_FAILURES;
    const [cause] = errorMessage(error).split('\n');
    this.options.logger.warn(
      `cannot move the job queues in ${this.options.dir} to a thread (${cause}), so other processes wait whenever ` +
        `this one is busy; ${remedy}`,
    );
  }
}
