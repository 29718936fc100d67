import { clearInterval, monotonicMs, setInterval } from './real-timers.js';
import { type Change, JobRow } from './state/index.js';

const BEAT_MS = 25;
/** A longer gap between two beats shows that the process could not run. */
const MAX_STEP_MS = 2 * BEAT_MS;

/**
 * Measures the time during which a worker could have renewed its locks. A blocked event loop, a frozen process and a
 * failing or stuck disk do not count.
 */
export class LockClock {
  #runningMs = 0;
  #beatAtMs = monotonicMs();
  #timer: NodeJS.Timeout | undefined;

  /**
   * @param isNeeded whether any job is active. If none is, the clock stops, so an idle process does not wake up.
   * @param isPaused whether calls of workers wait for the storage
   */
  constructor(
    private readonly isNeeded: () => boolean,
    private readonly isPaused: () => boolean,
  ) {}

  now(): number {
    this.#timer ??= setInterval(() => this.#beat(), BEAT_MS).unref();
    return this.#advance();
  }

  /**
   * Lets another node's lock run against this clock too, so that neither an outage nor a jump of the shared clock ends
   * it. Call it before the row is put.
   * @param sharedNowMs set if the lock may be old, as when a state is built. A new one gets its whole duration.
   */
  adopt({ previous, next }: Change, sharedNowMs: number | undefined): void {
    if (!(next instanceof JobRow) || next.lock === undefined) return;
    const { token, durationMs, expiresAt } = next.lock;
    const known = previous instanceof JobRow ? previous.lock : undefined;
    const restMs = sharedNowMs === undefined ? durationMs : Math.min(durationMs, expiresAt - sharedNowMs);
    const isKnown = known?.token === token && known.expiresAt === expiresAt;
    next.lock = isKnown ? known : { ...next.lock, expiresAtRunningMs: this.now() + restMs };
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #beat(): void {
    this.#advance();
    if (!this.isNeeded()) this.stop();
  }

  #advance(): number {
    const nowMs = monotonicMs();
    if (!this.isPaused()) this.#runningMs += Math.min(nowMs - this.#beatAtMs, MAX_STEP_MS);
    this.#beatAtMs = nowMs;
    return this.#runningMs;
  }
}
