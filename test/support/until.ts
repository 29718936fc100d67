// Unlike the global, it keeps running under Jest's fake timers.
import { performance } from 'node:perf_hooks';
import { setImmediate, setTimeout } from 'node:timers/promises';

/**
 * Only ends a wait that hangs. It is just below Jest's limit for a test, so that the failure names the condition.
 * `npm run mutants` lowers it, because it expects waits to hang.
 */
export const WAIT_LIMIT_MS = Number(process.env['MMMQ_TEST_WAIT_MS'] ?? 170_000);
/** For a test that proves that the code does not wait out a lock, a lease or a timeout of 30 s or more. */
export const BEFORE_TIMEOUT_MS = 25_000;
/** Most conditions hold within a few turns of the event loop. A longer wait leaves the core to what it waits for. */
const SPIN_MS = 20;

/**
 * Waits until the condition holds.
 * @param limitMs only if the time is the test's subject, or the test has a longer timeout
 */
export async function until(condition: () => boolean | Promise<boolean>, limitMs = WAIT_LIMIT_MS): Promise<void> {
  const startMs = performance.now();
  while (!(await condition())) {
    const waitedMs = performance.now() - startMs;
    if (waitedMs > limitMs) throw new Error(`condition not met after ${limitMs} ms: ${condition.toString()}`);
    await (waitedMs < SPIN_MS ? setImmediate() : setTimeout(1));
  }
}

/** Like `until`, with a pause between looks, because each may query the server. */
export function untilTrue(condition: () => boolean | Promise<boolean>, limitMs = WAIT_LIMIT_MS): Promise<void> {
  return until(async () => (await condition()) || setTimeout(10, false), limitMs).catch((error: Error) => {
    throw new Error(`condition not met: ${condition.toString()}`, { cause: error });
  });
}
