import { describe, expect, it } from '@jest/globals';
import { Growth } from './growth.js';

const HOUR = 3_600_000;

describe('the growth of the stored data', () => {
  it('is unknown after a short burst and while the data shrinks', () => {
    const growth = new Growth();
    growth.bytesPerDay(0, 1000);
    expect(growth.bytesPerDay(60_000, 1_000_000)).toBeUndefined();
    expect(growth.bytesPerDay(HOUR, 900)).toBeUndefined();
  });

  it('covers only the last day', () => {
    const growth = new Growth();
    growth.bytesPerDay(0, 0);
    expect(growth.bytesPerDay(HOUR, 1000)).toBe(24_000);
    expect(growth.bytesPerDay(25 * HOUR, 1050)).toBe(50);
  });
});
