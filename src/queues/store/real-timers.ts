import { performance } from 'node:perf_hooks';
import * as timers from 'node:timers';

/*
 * The store's own work must go on while an application's tests use fake timers. Those replace the globals, and some
 * also the module's exports, so these are captured now.
 */
export const { setImmediate, setTimeout, clearTimeout, setInterval, clearInterval } = timers;
export const monotonicMs: () => number = performance.now.bind(performance);
const { nextTick } = process;

/** Resolves when no other promise chain can continue, within the same turn of the event loop. */
export function afterPendingPromises(): Promise<void> {
  return new Promise((resolve) => nextTick(resolve));
}

/** Whether Jest, Vitest or Sinon has replaced the global timers. */
export function areTimersFake(): boolean {
  return 'clock' in globalThis.setTimeout || '_isMockFunction' in globalThis.setTimeout;
}
