import { expect } from '@jest/globals';

/**
 * Checks the requests that a consumer received: each key's offsets never go back, so a repeat follows its original
 * directly, and they cover all messages.
 * @param keys the key of each offset
 */
export function expectKeyOrder(keys: readonly (string | undefined)[], received: readonly number[], where = ''): void {
  const last = new Map<string, number>();
  const reversed = received.filter((offset) => {
    const key = keys[offset];
    if (key === undefined) return false;
    const previous = last.get(key) ?? -1;
    last.set(key, offset);
    return offset < previous;
  });
  const seen = new Set(received);
  const missing = [...keys.keys()].filter((offset) => !seen.has(offset));
  expect({ where, reversed, missing }).toEqual({ where, reversed: [], missing: [] });
}
