import { afterEach, jest } from '@jest/globals';

/** Longer than a test's waits, and unlike any other timer, so that it identifies the timeout. */
const MANUAL_MS = 171_717;

/** A timeout of the code under test that ends when the test says so. A short real one also ends on a busy machine. */
export interface ManualTimeout {
  /** The value for the timeout's option. */
  readonly ms: number;
  /** Ends the timeout that started last. */
  expire(): void;
}

/** Creates manual timeouts, and restores `setTimeout` after each test. Call at the top of a spec. */
export function manualTimeouts(): () => ManualTimeout {
  let restore: (() => void) | undefined;
  afterEach(() => {
    restore?.();
    restore = undefined;
  });
  return () => {
    const timers = jest.spyOn(globalThis, 'setTimeout');
    restore = () => timers.mockRestore();
    return {
      ms: MANUAL_MS,
      expire() {
        const [callback] = timers.mock.calls.findLast(([, ms]) => ms === MANUAL_MS) ?? [];
        if (callback === undefined) throw new Error('the timeout has not started');
        callback();
      },
    };
  };
}

/** Runs work that must succeed, and extends a fixed timeout of the code under test, which a busy machine can reach. */
export async function withoutTimeout<T>(fixedMs: number, work: () => Promise<T>): Promise<T> {
  const real = globalThis.setTimeout;
  const stretched = (callback: () => void, ms: number, ...rest: []): NodeJS.Timeout =>
    real(callback, ms === fixedMs ? MANUAL_MS : ms, ...rest);
  globalThis.setTimeout = Object.assign(stretched, real);
  try {
    return await work();
  } finally {
    globalThis.setTimeout = real;
  }
}
