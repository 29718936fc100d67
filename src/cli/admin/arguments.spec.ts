import { describe, expect, it } from '@jest/globals';
import { duration, time } from './arguments.js';

const NOW = Date.UTC(2030, 0, 31);

describe('a time', () => {
  it.each([
    ['2030-01-31T01:00:00+01:00', NOW],
    [String(NOW), NOW],
    ['0', 0],
    ['2h', NOW - 7_200_000],
    ['1m500ms', NOW - 60_500],
    ['1.5d', NOW - 129_600_000],
    ['9999w', 0],
  ])('accepts %s', (text, epochMs) => expect(time(text, NOW)).toBe(epochMs));

  it.each(['', '30', String(NOW / 1000), '-2h', '2 h', '2030-01-31T09:00:00', '2030-02-30T00:00:00Z'])(
    'rejects "%s"',
    (text) => expect(() => time(text, NOW)).toThrow('RFC 3339'),
  );
});

it('reads a duration without a unit as milliseconds', () => {
  expect(['250', '30s'].map(duration)).toEqual([250, 30_000]);
});
