import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from '../async/index.js';

const DEFAULT_THREADS = 4;
/** If the event loop was busy for longer between two results, the pool has probably run out of work. */
const LONG_TURN_MS = 4;
/** Less than four threads get done on a cloud volume, so these calls end within another turn of that length. */
const CALLS_PER_BUSY_MS = 1;
/** Longer than a sync on a healthy disk. */
const STALL_MS = 50;

export function threadPoolSize(): number {
  const threads = Number.parseInt(process.env['UV_THREADPOOL_SIZE'] ?? '', 10);
  return threads > 0 ? threads : DEFAULT_THREADS;
}

/**
 * Gives Node's thread pool only as many syncs as it has threads. The pool works in arrival order, so the application's
 * file calls, DNS lookups and hashes would otherwise wait for the syncs of every topic.
 *
 * The limit gives way in two cases, in which it would starve the store:
 * - The event loop is slow, and could start only a few syncs in each long turn.
 * - No sync ends, because those in flight hang or the application has filled the pool.
 */
export class SyncQueue {
  private readonly waiting: (() => void)[] = [];
  private inFlight = 0;
  private lastActiveMs = 0;
  /** Runs while calls wait. */
  private stallTimer: NodeJS.Timeout | undefined;

  /** @param activeMs a clock that advances only while the event loop is busy; replaced in tests */
  constructor(
    private threads: number = threadPoolSize(),
    private readonly activeMs: () => number = () => performance.eventLoopUtilization().active,
  ) {}

  removeLimit(): void {
    this.threads = Infinity;
    this.admit(Infinity);
  }

  /** @param call one system call, so that it never waits for another in this queue */
  async run<T>(call: () => Promise<T>): Promise<T> {
    if (this.inFlight < this.threads) this.inFlight += 1;
    else await this.wait();
    try {
      return await call();
    } finally {
      this.inFlight -= 1;
      if (this.waiting.length > 0) this.admit(Math.max(this.threads - this.inFlight, this.callsForBusyTime()));
    }
  }

  private wait(): Promise<void> {
    if (this.waiting.length === 0) {
      this.lastActiveMs = this.activeMs();
      this.stallTimer = setTimeout(() => this.admit(Infinity), STALL_MS);
    }
    return new Promise((resolve) => this.waiting.push(resolve));
  }

  private callsForBusyTime(): number {
    const busyMs = this.activeMs() - this.lastActiveMs;
    this.lastActiveMs += busyMs;
    return busyMs > LONG_TURN_MS ? Math.floor(busyMs * CALLS_PER_BUSY_MS) : 0;
  }

  private admit(count: number): void {
    const admitted = this.waiting.splice(0, count);
    this.inFlight += admitted.length;
    for (const start of admitted) start();
    if (this.waiting.length > 0) this.stallTimer?.refresh();
    else clearTimeout(this.stallTimer);
  }
}
