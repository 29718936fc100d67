import { randomUUID } from 'node:crypto';
import type { Location } from './location.js';

/*
 * BullMQ opens its connections outside Nest's injector, so a test cannot replace them with a provider. The replacement
 * therefore applies to the whole process, which is one test file under Jest and Vitest.
 */

const holders = new Set<symbol>();
let location: Location | undefined;

/** The memory that replaces the real locations of jobs, while a test holds it. */
export function testMemory(): Location | undefined {
  return location;
}

/** @returns a function that ends the hold, and can be called again. After the last hold, the next starts empty. */
export function holdTestMemory(): () => void {
  const holder = Symbol();
  holders.add(holder);
  location ??= { memory: `test-${randomUUID()}` };
  return () => {
    holders.delete(holder);
    if (holders.size === 0) location = undefined;
  };
}
