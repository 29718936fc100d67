import { ErrorCode, MmmqError, type QueueLogger } from '../../../foundation/core/index.js';
import {
  HEAP_BYTES,
  HEAP_LIMIT_BYTES,
  LOG,
  type Operation,
  type OperationName,
  OPERATIONS,
  type QueueState,
  type Starts,
  type StoreState,
  type Transaction,
} from '../model/index.js';
import { REQUEST_MEMORY, Reservation } from '../protocol/index.js';
import { hasSqlite } from './row-index/index.js';

/**
 * The shares of the heap at which each restriction begins; see {@link EFFECTS}. A job's row grows when it runs, so the
 * accepted jobs need memory beyond the limit for adds. The last share is below the one at which a store refuses to
 * open.
 */
const SHARES = { warn: 0.4, refuseAdds: 0.5, dropLogLines: 0.58, few: 0.66, retries: 0.69, none: 0.72 } as const;
type Level = keyof typeof SHARES;
/** While the index cannot grow, adds are refused from this share on. The rest is for the jobs that were accepted. */
const FULL_DISK_SHARE = 0.3;
/**
 * While the index cannot be written, each deletion takes memory too. Removals are refused from this share on. All other
 * limits are lower, so only their own deletions can get that far.
 */
const REMOVAL_SHARE = 0.8;
const LIMITED_STARTS: readonly (Starts & Level)[] = ['none', 'retries', 'few'];
/** A warning comes again only after the rows have shrunk to this part of its level. */
const REARM = 0.9;
/**
 * Rows above the limit for adds reduce the memory for requests, but by no more than this share. A request to remove
 * jobs must still be able to run.
 */
const MAX_SHARE_OF_REQUEST_MEMORY = 0.75;
const MIB = 1024 * 1024;
const DISK_REMEDY = 'remove jobs with queue.clean() or queue.drain(), or free disk space';

const EFFECTS: Record<Level, string> = {
  warn: `adds will be refused at ${SHARES.refuseAdds * 100}%`,
  refuseAdds: 'adds are refused',
  dropLogLines: 'adds are refused, and the lines of job.log() are dropped',
  few: 'adds are refused, and queues that do not remove their finished jobs slow down',
  retries: 'adds are refused, and no job starts for the first time',
  none: 'adds are refused, and no job starts',
};

/** Keeps the rows in memory from filling the heap. They live in the application's own process. */
export class MemoryGuard {
  readonly #reported = new Set<Level>();
  /**
   * The heap cannot hold the maximum of both rows and requests. So rows above the limit for adds are subtracted from
   * the memory for requests.
   */
  readonly #takenFromRequests = new Reservation();

  constructor(
    private readonly logger: QueueLogger,
    private readonly heapBytes: number = HEAP_BYTES,
  ) {}

  /**
   * Runs a client's operation, unless the heap has no room for it.
   * @param isWorker a rejected write would fail the processor's job, so a worker's writes are accepted
   */
  run(
    tx: Transaction,
    queue: QueueState,
    name: OperationName,
    operation: Operation,
    args: readonly unknown[],
    isWorker: boolean,
  ): unknown {
    const state = tx.fullState;
    const before = state.heapBytes;
    if (name === 'addLog' && isWorker && this.#exceeds(before, 'dropLogLines'))
      return queue.table(LOG, args[0] as string).rows.size;
    const [, tier] = OPERATIONS[name];
    // Settings of groups count as adds, because nothing else limits the number of groups that have them.
    const isGrowing = tier === 'add' || name === 'setLimitsOfGroup' || name === 'pauseGroup';
    // `setMeta` on an empty queue counts as an add, because that is how BullMQ creates a queue.
    const isAdding = name === 'setMeta' ? queue.isEmpty : isGrowing && !isWorker;
    const result = operation(tx, queue, ...args);
    const after = state.heapBytes;
    if (after <= before) return result;
    // A deletion takes memory until it is saved to the index. If the disk has no room even for that, removals too are
    // refused until a compaction has freed some.
    const isRefusedByDisk = isAdding ? this.lacksDisk(state) : tier === 'remove' && before > this.#maxBytesForRemovals;
    if (isRefusedByDisk && state.isIndexFull)
      throw new MmmqError(
        ErrorCode.DISK_FULL,
        `the disk of the job queues is nearly full, and their index cannot grow, so nothing was stored; ${DISK_REMEDY}`,
      );
    if (!isAdding || !this.#exceeds(after, 'refuseAdds')) return result;
    throw new MmmqError(
      ErrorCode.QUEUE_LIMIT,
      `the job queues would take more than ${SHARES.refuseAdds * 100}% of ${this.#heap}, so nothing was ` +
        `stored; ${remedy(state)}`,
    );
  }

  /** Whether adds are refused because the disk has no room for the index. */
  lacksDisk({ isIndexFull, heapBytes }: StoreState): boolean {
    return isIndexFull && heapBytes > FULL_DISK_SHARE * this.heapBytes;
  }

  /** Call when the size of the state has changed. */
  update(state: StoreState): void {
    const { heapBytes } = state;
    state.starts = LIMITED_STARTS.find((level) => this.#exceeds(heapBytes, level)) ?? 'all';
    state.memoryUse = heapBytes / (SHARES.refuseAdds * this.heapBytes);
    const excess = Math.max(0, heapBytes - SHARES.refuseAdds * this.heapBytes);
    this.#takenFromRequests.set(Math.min(excess, MAX_SHARE_OF_REQUEST_MEMORY * REQUEST_MEMORY.maxBytes));
    if (this.#reported.size === 0 && !this.#exceeds(heapBytes, 'warn')) return;
    let reached: Level | undefined;
    for (const level of Object.keys(SHARES) as Level[]) {
      if (!this.#exceeds(heapBytes / REARM, level)) this.#reported.delete(level);
      else if (this.#exceeds(heapBytes, level) && !this.#reported.has(level)) {
        this.#reported.add(level);
        reached = level;
      }
    }
    if (reached === undefined) return;
    const share = Math.round((100 * heapBytes) / this.heapBytes);
    this.logger.warn(
      `the job queues take ${share}% of ${this.#heap}, with ${state.jobCount} jobs; ` +
        `${EFFECTS[reached]}; ${remedy(state)}`,
    );
  }

  close(): void {
    this.#takenFromRequests.release();
  }

  get #maxBytesForRemovals(): number {
    return REMOVAL_SHARE * (this.heapBytes === HEAP_BYTES ? HEAP_LIMIT_BYTES : this.heapBytes);
  }

  get #heap(): string {
    const megabytes = Math.round(this.heapBytes / MIB);
    if (this.heapBytes === HEAP_BYTES && HEAP_BYTES < HEAP_LIMIT_BYTES)
      return `the ${megabytes} MB that the container or machine leaves for them (more memory raises that)`;
    return `the heap of ${megabytes} MB of the process that holds them`;
  }

  #exceeds(bytes: number, level: Level): boolean {
    // The budget may be below V8's limit, as in a small container. The levels that hold jobs back use V8's limit, so
    // that jobs that were accepted under a larger budget still run.
    const isOfLimit = SHARES[level] >= SHARES.few && this.heapBytes === HEAP_BYTES;
    return bytes > SHARES[level] * (isOfLimit ? HEAP_LIMIT_BYTES : this.heapBytes);
  }
}

function remedy({ isIndexFull }: StoreState): string {
  if (isIndexFull) return `the disk has no room for their index, so ${DISK_REMEDY}`;
  const onDisk = hasSqlite() ? '' : ', or use Node 26, which keeps most jobs of a directory on disk';
  return (
    'remove finished jobs with queue.clean() and the option removeOnComplete, remove unused queues with ' +
    `queue.obliterate(), or raise that process's --max-old-space-size${onDisk}`
  );
}
