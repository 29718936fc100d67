import { describe, expect, it } from '@jest/globals';
import { missingZeros } from './preallocation.js';

const MIB = 1024 * 1024;

describe('the preallocation size', () => {
  it.each([
    ['zero for a short file', { end: 63 * 256, fileEnd: 63 * 256, appendBytes: 256 }, 0],
    [
      'an eighth of the file once that holds eight appends',
      { end: 64 * 256, fileEnd: 64 * 256, appendBytes: 256 },
      8 * 256,
    ],
    ['a multiple of the index record size', { end: 1000, fileEnd: 1000, appendBytes: 8 }, 120],
    ['at most 128 KiB', { end: 10 * MIB, fileEnd: 10 * MIB, appendBytes: 256 }, 128 * 1024],
    ['zero while two more appends fit', { end: 10 * MIB, fileEnd: 10 * MIB + 512, appendBytes: 256 }, 0],
    ['reduced by the zeros that remain', { end: MIB, fileEnd: MIB + 511, appendBytes: 256 }, 128 * 1024 - 511],
    ['zero after a large append', { end: 10 * MIB, fileEnd: 10 * MIB, appendBytes: 32 * 1024 + 1 }, 0],
  ])('is %s', (_what, { end, fileEnd, appendBytes }, expected) => {
    expect(missingZeros(end, fileEnd, appendBytes)).toBe(expected);
  });
});
