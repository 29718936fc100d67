import { describe, expect, it } from '@jest/globals';
import { isolationMsOf } from './crash-rules.js';

describe('the wait of other messages for a suspect', () => {
  it.each([
    [500, [500, 500, 500, Infinity]],
    [30_000, [1_000, 30_000, 30_000, Infinity]],
    [86_400_000, [1_000, 300_000, 300_000, Infinity]],
  ])('is at most five minutes before its last run, with a timeout of %i ms', (timeoutMs, waits) => {
    expect([1, 2, 3, 4].map((crashes) => isolationMsOf(crashes, { timeoutMs }))).toEqual(waits);
  });
});
