import { monotonicMs, pause, pauseInBackground } from '../../common/async/index.js';
import type { SafeLogger } from '../../common/telemetry/index.js';
import type { ManagedWorker } from './connection-types.js';
import { CHECK_EVERY_MS, DrainingWorker, WAIT_REJECTED } from './draining-worker.js';
import type { JobDemand, Wait } from './job-demand.js';
import { stuckWaits } from './stuck-waits.js';

/** A review reads the state of each awaited job. */
const REVIEW_EVERY_MS = 250;
/** A wait must be stuck in several reviews, even without a grace period. */
const MIN_PATIENCE_MS = 1_000;
/** A hook can wait for a job in ways that we cannot see, such as by polling its own table. */
const WARN_AFTER_MS = 10_000;
const OPTION = 'set jobs.drainBeforeHooks: false';

/** Stops the workers before the shutdown hooks, except for the jobs that this process waits for. */
export class JobShutdown {
  readonly #all: readonly DrainingWorker[];
  #stuckSinceMs = new Map<Wait, number>();
  #hasRejected = false;
  #warnAtMs = Infinity;
  #isDrained = false;
  #isOver = false;

  /** @param open the workers that have not closed yet */
  constructor(
    private readonly open: ReadonlySet<ManagedWorker>,
    private readonly demand: JobDemand,
    private readonly graceMs: number,
    private readonly logger: SafeLogger,
  ) {
    this.#all = Array.from(open, (worker) => new DrainingWorker(worker, demand, graceMs));
  }

  /** Resolves when the hooks may begin. */
  async drain(): Promise<void> {
    void this.#repeat(REVIEW_EVERY_MS, () => this.#review());
    await this.#until(({ isDrained }) => isDrained);
    for (const worker of this.#all) worker.stage = 'settle';
    const endsAtMs = monotonicMs() + this.graceMs;
    await this.#until(({ hasLateJob }) => !hasLateJob || monotonicMs() >= endsAtMs);
    for (const worker of this.#all) worker.stage = 'hooks';
    this.#isDrained = true;
    this.#warnAtMs = monotonicMs() + WARN_AFTER_MS;
    void this.#repeat(CHECK_EVERY_MS, () => this.#followDemand());
    this.#warnOfUnfinishedJobs();
  }

  end(): void {
    this.#isOver = true;
    for (const { managed } of this.#workers) if (!managed.isLeftToApplication) managed.setPaused(true);
  }

  /** Whether a job of this queue has been running here since before the shutdown. */
  hasEarlierJob(queue: string): boolean {
    return this.#workers.some((worker) => worker.managed.queue === queue && worker.hasEarlierJob);
  }

  get #workers(): DrainingWorker[] {
    return this.#all.filter(({ managed }) => this.open.has(managed));
  }

  #followDemand(): void {
    for (const worker of this.#workers) worker.followDemand();
  }

  async #until(isDone: (worker: DrainingWorker) => boolean): Promise<void> {
    while (!this.#workers.every(isDone)) {
      await pause(CHECK_EVERY_MS);
      this.#followDemand();
    }
  }

  async #repeat(everyMs: number, step: () => unknown): Promise<void> {
    while (!this.#isOver) {
      await step();
      await pauseInBackground(everyMs);
    }
  }

  /** Nest waits for open requests and for hooks, so a wait that cannot end would block the shutdown. */
  async #review(): Promise<void> {
    const waits = [...this.demand.waits];
    await this.demand.readStates();
    if (!this.#isDrained) return;
    const stuck = await stuckWaits(waits, [...this.open]);
    if (this.#isOver) return;
    const nowMs = monotonicMs();
    this.#stuckSinceMs = new Map(stuck.map((wait) => [wait, this.#stuckSinceMs.get(wait) ?? nowMs]));
    for (const [wait, sinceMs] of this.#stuckSinceMs)
      if (nowMs - sinceMs >= Math.max(this.graceMs, MIN_PATIENCE_MS)) this.#reject(wait);
    if (nowMs >= this.#warnAtMs) this.#warnOfPause();
  }

  #reject(wait: Wait): void {
    if (!this.demand.waits.delete(wait)) return;
    wait.reject(new Error(WAIT_REJECTED));
    if (this.#hasRejected) return;
    this.#hasRejected = true;
    this.logger.warn(
      `waitUntilFinished of job ${wait.queue}:${wait.id} is rejected, because it holds up the shutdown and no worker ` +
        `is running that job; to wait without a limit, ${OPTION}`,
    );
  }

  #warnOfUnfinishedJobs(): void {
    const busy = this.#queuesWith(({ active }) => active.size > 0);
    if (busy !== '')
      this.logger.warn(
        `jobs of ${busy} are still active, and the shutdown hooks may now close what they use; give their ` +
          `@Processor a shutdownTimeoutMs, or raise events.shutdownGraceMs; if a hook ends these jobs, ${OPTION}`,
      );
    const returned = this.#queuesWith(({ returnedAtDeadline }) => returnedAtDeadline > 0);
    if (returned !== '')
      this.logger.warn(
        `jobs of ${returned} went back to their queue after shutdownTimeoutMs, before the shutdown hooks began; if a ` +
          `hook ends these jobs, ${OPTION}`,
      );
  }

  #warnOfPause(): void {
    this.#warnAtMs = Infinity;
    const paused = this.#queuesWith(({ worker }) => worker.isPaused() && worker.closing === undefined);
    if (paused !== '')
      this.logger.warn(
        `the shutdown has not ended, and the workers of ${paused} are paused; if a hook or a request needs their ` +
          `jobs, ${OPTION}`,
      );
  }

  #queuesWith(matches: (worker: ManagedWorker) => boolean): string {
    return [...new Set([...this.open].filter(matches).map(({ worker }) => worker.name))].join(', ');
  }
}
