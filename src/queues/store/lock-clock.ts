import { RunningClock } from './running-clock.js';
import { type Change, JobRow } from './state/index.js';

/**
 * Measures the time during which a worker could have renewed its locks. It is needed while any job is active, and
 * paused while calls of workers wait for a failing or stuck disk.
 */
export class LockClock extends RunningClock {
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
}
