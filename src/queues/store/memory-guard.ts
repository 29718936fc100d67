import { ErrorCode, MmmqError, type QueueLogger } from '../../core/index.js';
import {
  HEAP_BYTES,
  HEAP_LIMIT_BYTES,
  LOG,
  type Operation,
  type OperationName,
  OPERATIONS,
  type QueueState,
  type StoreState,
  type Transaction,
} from '../model/index.js';
import { REQUEST_MEMORY, Reservation } from '../protocol/index.js';
import { hasSqlite } from './row-index/index.js';

/**
 * Each measure begins when the rows take this share of the heap. A job grows when it runs, so the accepted jobs need
 * memory beyond the limit for adds. The last share is below the one at which a store does not open.
 */
const SHARES = { warn: 0.4, refuseAdds: 0.5, dropLogLines: 0.58, stopTakes: 0.66 } as const;
type Level = keyof typeof SHARES;
/** A warning comes again only after the rows have shrunk to this part of its level. */
const REARM = 0.9;
/** Rows above the limit for adds take at most this share of the memory for requests, so that a removal still runs. */
const MAX_SHARE_OF_REQUEST_MEMORY = 0.75;
const MIB = 1024 * 1024;

const EFFECTS: Record<Level, string> = {
  warn: `adds will be refused at ${SHARES.refuseAdds * 100}%`,
  refuseAdds: 'adds are refused',
  dropLogLines: 'adds are refused, and the lines of job.log() are dropped',
  stopTakes: 'adds are refused, and no job starts',
};

/** Keeps the rows in memory from filling the heap. They live in the application's own process. */
export class MemoryGuard {
  readonly #reported = new Set<Level>();
  /**
   * The heap cannot hold the maximum of both rows and requests. Rows above the limit for adds count against requests.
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
    // The settings of a group stay in memory, and their number has no other limit.
    const isGrowing = OPERATIONS[name][1] === 'add' || name === 'setLimitsOfGroup' || name === 'pauseGroup';
    // BullMQ creates a queue with `setMeta`.
    const isAdding = name === 'setMeta' ? queue.isEmpty : isGrowing && !isWorker;
    const result = operation(tx, queue, ...args);
    if (!isAdding || state.heapBytes <= before || !this.#exceeds(state.heapBytes, 'refuseAdds')) return result;
    throw new MmmqError(
      ErrorCode.QUEUE_LIMIT,
      `the job queues would take more than ${SHARES.refuseAdds * 100}% of ${this.#heap}, so nothing was ` +
        `stored; ${remedy()}`,
    );
  }

  /** Call when the size of the state has changed. */
  update(state: StoreState): void {
    const { heapBytes } = state;
    state.isOutOfMemory = this.#exceeds(heapBytes, 'stopTakes');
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
      `the job queues take ${share}% of ${this.#heap}, with ${state.jobCount} jobs; ${EFFECTS[reached]}; ${remedy()}`,
    );
  }

  close(): void {
    this.#takenFromRequests.release();
  }

  get #heap(): string {
    const megabytes = Math.round(this.heapBytes / MIB);
    if (this.heapBytes === HEAP_BYTES && HEAP_BYTES < HEAP_LIMIT_BYTES)
      return `the ${megabytes} MB that the container or machine leaves for them (more memory raises that)`;
    return `the heap of ${megabytes} MB of the process that holds them`;
  }

  #exceeds(bytes: number, level: Level): boolean {
    // Jobs that were accepted under a larger budget still run.
    const isOfLimit = level === 'stopTakes' && this.heapBytes === HEAP_BYTES;
    return bytes > SHARES[level] * (isOfLimit ? HEAP_LIMIT_BYTES : this.heapBytes);
  }
}

function remedy(): string {
  const onDisk = hasSqlite() ? '' : ', or use Node 24, which keeps most jobs of a directory on disk';
  return (
    'remove finished jobs with queue.clean() and the option removeOnComplete, remove unused queues with ' +
    `queue.obliterate(), or raise that process's --max-old-space-size${onDisk}`
  );
}
