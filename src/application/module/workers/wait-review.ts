import { endsWithin, monotonicMs, pauseInBackground } from '../../../foundation/common/async/index.js';
import type { SafeLogger } from '../../../foundation/common/telemetry/index.js';
import { dropIfUnhandled } from '../../../foundation/transactions/index.js';
import type { MmmqSettings } from '../mmmq.settings.js';
import type { ManagedWorker } from './connection-types.js';
import { WAIT_REJECTED } from './draining-worker.js';
import type { JobDemand, Wait } from './job-demand.js';
import { JobOutlooks } from './job-outlooks.js';
import { stuckWaits } from './stuck-waits.js';

/** A review reads the state of each awaited job. */
const REVIEW_EVERY_MS = 250;
/** A wait must be stuck for this long and in this many reviews, even without a grace period. */
const MIN_PATIENCE = { ms: 1_000, reviews: 3 };
/** The same time if a worker or an event may only be late, as on a busy machine. */
const IN_DOUBT_MS = 5_000;
/** A job that is due later than this cannot run in a shutdown, which may take one grace period for each stage. */
const HORIZON = { minMs: 30_000, gracePeriods: 3 };
/** A worker may come back, and a queue may be resumed. By default, a wait gets this many horizons for that. */
const RECOVERY_HORIZONS = 2;

interface Stuck {
  /** The least time before the review acts. */
  readonly minMs: number;
  /** False if it only warns then, and rejects the wait after {@link RECOVERY_HORIZONS}. */
  readonly rejects: boolean;
}

/** Rejects the waits that cannot end, from its creation on. Nest waits for requests and hooks that may be in one. */
export class WaitReview {
  readonly #graceMs: number;
  readonly #horizonMs: number;
  readonly #first: Promise<void>;
  #stuck = new Map<Wait, { readonly sinceMs: number; readonly reviews: number; readonly rejects: boolean }>();
  #hasRejected = false;
  #hasWarned = false;
  #isDrained = false;
  #isOver = false;

  /** @param open the workers that have not closed yet */
  constructor(
    private readonly open: ReadonlySet<ManagedWorker>,
    private readonly demand: JobDemand,
    private readonly settings: MmmqSettings,
    private readonly logger: SafeLogger,
  ) {
    this.#graceMs = settings.local.broker.shutdownGraceMs;
    this.#horizonMs = Math.max(HORIZON.minMs, HORIZON.gracePeriods * this.#graceMs);
    this.#first = this.#review();
    void this.#repeat();
  }

  /** It has a limit, because a store that fails must not hold up the drain. */
  async untilFirstResult(): Promise<void> {
    if (this.demand.waits.size > 0) await endsWithin(this.#first, Math.max(this.#graceMs, MIN_PATIENCE.ms));
  }

  /** A hook may still let a job run, as by resuming its queue. So each wait gets a new grace period. */
  onDrained(): void {
    this.#isDrained = true;
    this.#stuck.clear();
  }

  end(): void {
    this.#isOver = true;
  }

  async #repeat(): Promise<void> {
    await this.#first;
    for (;;) {
      await pauseInBackground(REVIEW_EVERY_MS);
      if (this.#isOver) return;
      await this.#review();
    }
  }

  async #review(): Promise<void> {
    const waits = [...this.demand.waits];
    await this.demand.readStates();
    const stuck = await this.#stuckOf(waits);
    if (this.#isOver) return;
    const nowMs = monotonicMs();
    const earlier = this.#stuck;
    this.#stuck = new Map();
    for (const [wait, { minMs, rejects }] of stuck) {
      const last = earlier.get(wait);
      const { sinceMs, reviews } = last?.rejects === rejects ? last : { sinceMs: nowMs, reviews: 0 };
      this.#stuck.set(wait, { sinceMs, reviews: reviews + 1, rejects });
      if (nowMs - sinceMs < Math.max(this.#graceMs, minMs) || reviews + 1 < MIN_PATIENCE.reviews) continue;
      if (rejects || nowMs - sinceMs >= RECOVERY_HORIZONS * this.#horizonMs) this.#reject(wait);
      else this.#warn(wait);
    }
  }

  async #stuckOf(waits: readonly Wait[]): Promise<Map<Wait, Stuck>> {
    const workers = [...this.open];
    const stuck = new Map<Wait, Stuck>();
    const outlooks = new JobOutlooks(workers, this.#horizonMs);
    // By default, a worker checks for stalled jobs every 30 seconds, which is within the horizon.
    const leastMs = {
      blocked: MIN_PATIENCE.ms,
      idle: IN_DOUBT_MS,
      over: IN_DOUBT_MS,
      stalled: this.#horizonMs + IN_DOUBT_MS,
    };
    await Promise.all(
      waits.map(async (wait) => {
        const outlook = await outlooks.of(wait);
        wait.isBlocked = outlook === 'blocked' || outlook === 'over';
        const rejects = outlook === 'over' || this.settings.jobs?.drainAwaitedJobs === false;
        if (outlook !== 'runs') stuck.set(wait, { minMs: leastMs[outlook], rejects });
      }),
    );
    if (this.#isDrained)
      for (const wait of await stuckWaits(waits, workers)) stuck.set(wait, { minMs: MIN_PATIENCE.ms, rejects: true });
    return stuck;
  }

  #warn(wait: Wait): void {
    if (this.#hasWarned || !this.demand.waits.has(wait)) return;
    this.#hasWarned = true;
    this.logger.warn(
      `waitUntilFinished of job ${wait.queue}:${wait.id} may hold up the shutdown for ` +
        `${Math.round((RECOVERY_HORIZONS * this.#horizonMs) / 1000)} s, because no worker can run that job now; ` +
        'to reject such a wait sooner, give it a ttl or set jobs.drainAwaitedJobs: false',
    );
  }

  #reject(wait: Wait): void {
    if (!this.demand.waits.delete(wait)) return;
    const error = new Error(WAIT_REJECTED);
    // A wait in the background often has no `catch`, and its rejection must not cut the shutdown short.
    dropIfUnhandled(error);
    wait.reject(error);
    if (this.#hasRejected) return;
    this.#hasRejected = true;
    const option =
      this.settings.jobs?.drainAwaitedJobs === false
        ? 'remove jobs.drainAwaitedJobs'
        : 'set jobs.drainBeforeHooks: false';
    const mayHelp = wait.isBlocked !== true && this.settings.jobs?.drainBeforeHooks !== false;
    this.logger.warn(
      `waitUntilFinished of job ${wait.queue}:${wait.id} is rejected, because it holds up the shutdown and no worker ` +
        `is running that job${mayHelp ? `; to let the workers go on, ${option}` : ''}`,
    );
  }
}
