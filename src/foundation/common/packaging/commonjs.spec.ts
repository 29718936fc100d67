import { expect, it } from '@jest/globals';
import { requireUndici } from './index.js';

it('loading undici keeps the global dispatcher that the application has set with undici 6', () => {
  const key = Symbol.for('undici.globalDispatcher.1');
  const proxyAgent = { dispatch: () => true };
  Object.defineProperty(globalThis, key, { value: proxyAgent, writable: true });
  expect(globalThis[Symbol.for('undici.globalDispatcher.2')]).toBeUndefined();
  expect(requireUndici().Pool).toBeDefined();
  expect(globalThis[key]).toBe(proxyAgent);
});
