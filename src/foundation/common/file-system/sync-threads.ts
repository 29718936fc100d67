import { clearTimeout, inBackground, monotonicMs, setTimeout } from '../async/index.js';
import { kernelText } from '../linux/index.js';
import { MEMORY_LIMITS } from '../options/index.js';
import { SyncThread } from './sync-thread.js';

const MIB = 2 ** 20;
/** Syncs are counted in samples of this length. At most one thread starts after each. */
const SAMPLE_MS = 250;
/** A sample is busy if at least this many of its syncs have waited, and at least this share. */
const BUSY = { waits: 25, share: 1 / 4 };
/** Enough busy samples in a row that a burst starts no thread. */
const BUSY_SAMPLES = 4;
const IDLE_MS = 30_000;

const THREAD_BYTES = 10 * MIB;
/** The threads may take a share of the memory beyond that of a small container. */
const MEMORY = { smallBytes: 256 * MIB, share: 1 / 8, maxUsedShare: 3 / 4 };
/** Each thread has a few descriptors, which a process with a lower limit needs for its files. */
const MIN_OPEN_FILE_LIMIT = 1024;

export interface Host {
  /** The container's hard limit, or the machine's memory. */
  readonly totalBytes: number;
  readonly residentBytes: number;
  /** The text of `/proc/self/limits`, or an empty string. */
  readonly limits: string;
  readonly versions: Partial<Record<string, string>>;
  readonly hasPermissionModel: boolean;
}

/** How many threads the process may have now. */
export function allowedThreads({ totalBytes, residentBytes, limits, versions, hasPermissionModel }: Host): number {
  // A thread without the application's flags would escape the permission model.
  if (hasPermissionModel) return 0;
  // Only Node is known to share descriptors between its threads, and to start one without preloads.
  if ('bun' in versions || 'deno' in versions) return 0;
  // V8 aborts the process if it cannot reserve a thread's address space, which is far more than the thread uses.
  if (/^Max (address space|data size) +\d/m.test(limits)) return 0;
  if (Number(/^Max open files +(\d+)/m.exec(limits)?.[1]) < MIN_OPEN_FILE_LIMIT) return 0;
  if (residentBytes > totalBytes * MEMORY.maxUsedShare) return 0;
  return Math.max(0, Math.floor(((totalBytes - MEMORY.smallBytes) * MEMORY.share) / THREAD_BYTES));
}

function allowedInThisProcess(): number {
  return allowedThreads({
    totalBytes: MEMORY_LIMITS.totalBytes,
    residentBytes: process.memoryUsage.rss(),
    limits: kernelText('/proc/self/limits'),
    versions: process.versions,
    hasPermissionModel: process.permission !== undefined,
  });
}

/**
 * Starts threads while syncs keep waiting for Node's thread pool, and ends each after half a minute without work. After
 * a thread has failed, none starts any more: the next could fail a sync too, and the pool can do all their work.
 */
export class SyncThreads {
  /** Offers a thread that has become free. Returns whether a waiting call has taken it. */
  onFree: (thread: SyncThread) => boolean = () => false;
  /** Each thread, with the timer that ends it. */
  private readonly timers = new Map<SyncThread, NodeJS.Timeout>();
  /** The last is taken first, so that surplus threads get no work and end. */
  private idle: SyncThread[] = [];
  private starting: Promise<void> | undefined;
  private endsAfterStart = false;
  private hasFailed = false;
  private sample = { startMs: 0, syncs: 0, waits: 0 };
  private busySamples = 0;

  /** The parameters are replaced in tests. */
  constructor(
    private readonly nowMs: () => number = monotonicMs,
    private readonly allowed: () => number = allowedInThisProcess,
    private readonly idleMs: number = IDLE_MS,
  ) {}

  get count(): number {
    return this.timers.size;
  }

  /** Counts a sync that a thread could make. @param hasToWait whether the pool and all threads are busy */
  countSync(hasToWait: boolean, maxThreads: number): void {
    const nowMs = this.nowMs();
    const { startMs, syncs, waits } = this.sample;
    if (nowMs - startMs >= SAMPLE_MS) {
      // A much longer sample has ended with a pause.
      const isBusy = waits >= BUSY.waits && waits >= syncs * BUSY.share && nowMs - startMs < 2 * SAMPLE_MS;
      this.busySamples = isBusy ? this.busySamples + 1 : 0;
      this.sample = { startMs: nowMs, syncs: 0, waits: 0 };
      if (this.busySamples >= BUSY_SAMPLES) void this.grow(maxThreads);
    }
    this.sample.syncs += 1;
    if (hasToWait) this.sample.waits += 1;
  }

  /** Starts a thread if the limits allow it and none is starting. Resolves when that has succeeded or failed. */
  async grow(maxThreads: number): Promise<void> {
    // A thread serves all callers, and outlasts this one.
    this.starting ??= inBackground(() => this.start(maxThreads))
      .catch(() => void (this.hasFailed = true))
      .finally(() => {
        this.starting = undefined;
        this.endsAfterStart = false;
      });
    await this.starting;
  }

  /** Returns an idle thread, which the caller must {@link release}. */
  take(): SyncThread | undefined {
    return this.idle.pop();
  }

  release(thread: SyncThread): void {
    const timer = this.timers.get(thread);
    if (timer === undefined || this.onFree(thread)) return;
    this.idle.push(thread);
    timer.refresh();
  }

  /** Also ends a thread that is starting, unless a call takes it when it is ready. */
  endIdle(): void {
    this.endsAfterStart = this.starting !== undefined;
    for (const thread of this.idle) this.endIfIdle(thread);
  }

  private async start(maxThreads: number): Promise<void> {
    if (this.hasFailed || this.count >= maxThreads || this.count >= this.allowed()) return;
    const thread = new SyncThread(() => {
      if (this.forget(thread)) this.hasFailed = true;
    });
    this.timers.set(thread, setTimeout(() => this.endIfIdle(thread), this.idleMs).unref());
    await thread.ready;
    this.release(thread);
    if (this.endsAfterStart) this.endIfIdle(thread);
  }

  private endIfIdle(thread: SyncThread): void {
    if (!this.idle.includes(thread)) return;
    this.forget(thread);
    thread.end();
  }

  /** @returns whether the thread was in use until now */
  private forget(thread: SyncThread): boolean {
    clearTimeout(this.timers.get(thread));
    this.idle = this.idle.filter((other) => other !== thread);
    return this.timers.delete(thread);
  }
}
