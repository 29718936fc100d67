import { describe, expect, it } from '@jest/globals';
import { encodeEntries } from './entry.codec.js';
import { SegmentReader } from './segment.reader.js';

const MESSAGE = encodeEntries([Buffer.from('{}')], 0).bytes;

function readerOf(...parts: readonly Buffer[]): SegmentReader {
  const file = Buffer.concat(parts);
  const read = async (_: string, position: number, length: number): Promise<Buffer> =>
    file.subarray(position, position + length);
  return SegmentReader.forStartup({ segments: { read } }, 'a.mmm', file.length);
}

/** `count` byte sequences that begin like an entry but fail the checksum. */
const resembling = (count: number): Buffer => Buffer.alloc(count * 10, Buffer.from([0, 0, 0, 6, 1, 1, 1, 1, 0x7b, 1]));

describe('the search for an intact entry', () => {
  const damaged = Buffer.alloc(30, 'x');

  it('finds the last entry that fits in the range, at any byte position', async () => {
    const reader = readerOf(damaged, damaged, MESSAGE, MESSAGE);

    expect(await reader.findIntact(30, 60 + MESSAGE.length)).toBe(60);
  });

  it('ignores an entry that begins after the range', async () => {
    const reader = readerOf(damaged, damaged, MESSAGE);

    expect(await reader.findIntact(30, 60)).toBeUndefined();
  });

  it.each([
    { places: 1024, result: undefined },
    { places: 1025, result: 'unknown' },
  ])('gives up only after 1024 candidates at startup: $places', async ({ places, result }) => {
    const reader = readerOf(resembling(places));

    expect(await reader.findIntact(0, places * 10)).toBe(result);
  });
});
