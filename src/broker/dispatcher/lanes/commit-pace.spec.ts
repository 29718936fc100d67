import { describe, expect, it } from '@jest/globals';
import { CommitPace } from './commit-pace.js';

/** Topics that have committed every 20 ms for a second. */
function busy(count: number) {
  const pace = new CommitPace();
  const topics = Array.from({ length: count }, () => ({}));
  for (let nowMs = 0; nowMs < 1_000; nowMs += 20) for (const topic of topics) pace.gatherMs(topic, nowMs);
  return (nowMs: number) => pace.gatherMs(topics[0], nowMs);
}

describe('CommitPace', () => {
  it.each([
    [1, 20],
    [8, 20],
    [20, 80],
    [60, 250],
    [600, 250],
  ])('lets %i busy topics gather for %i ms', (count, ms) => {
    expect(busy(count)(1_000)).toBe(ms);
  });

  it('forgets topics that have become quiet', () => {
    expect([1_000, 1_500].map(busy(60))).toEqual([250, 20]);
    expect(busy(60)(60_000)).toBe(20);
  });
});
