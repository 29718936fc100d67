// Unlike the global, it keeps running under Jest's fake timers.
import { performance } from 'node:perf_hooks';
import { setImmediate, setTimeout } from 'node:timers/promises';

const LIMIT_MS = 20_000;
/** Most conditions hold within a few turns of the event loop. A longer wait leaves the core to what it waits for. */
const SPIN_MS = 20;

/**
 * Waits until the condition holds. Fails before Jest's own timeout, so no polling loop outlives the test.
 * @param limitMs a custom timeout for slow work; must be below the test's timeout
 */
export async function until(condition: () => boolean | Promise<boolean>, limitMs = LIMIT_MS): Promise<void> {
  const startMs = performance.now();
  while (!(await condition())) {
    const waitedMs = performance.now() - startMs;
    if (waitedMs > limitMs) throw new Error(`condition not met after ${limitMs} ms: ${condition.toString()}`);
    await (waitedMs < SPIN_MS ? setImmediate() : setTimeout(1));
  }
}

/** Like `until`, with a pause between looks, because each may query the server. */
export function untilTrue(condition: () => boolean | Promise<boolean>): Promise<void> {
  return until(async () => (await condition()) || setTimeout(10, false), 45_000).catch((error: Error) => {
    throw new Error(`condition not met: ${condition.toString()}`, { cause: error });
  });
}
