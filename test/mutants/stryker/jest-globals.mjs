import { ModernFakeTimers } from '@jest/fake-timers';
import { fn, spyOn } from 'jest-mock';

/* Replaces '@jest/globals', which only works inside Jest. */

const timers = new ModernFakeTimers({ global: globalThis, config: {} });

export { jestExpect as expect } from '@jest/expect';
export { afterAll, afterEach, beforeAll, beforeEach, describe, it, test } from 'jest-circus';
export const jest = {
  fn,
  spyOn,
  // Outside Jest's sandbox, Node's own modules would get the fake nextTick too.
  useFakeTimers: () => timers.useFakeTimers({ doNotFake: ['nextTick'] }),
  useRealTimers: () => timers.useRealTimers(),
};
