import { gzipSync } from 'node:zlib';
import { describe, expect, it } from '@jest/globals';
import { compressionsAlgorithms } from '@platformatic/kafka';
import { below, seededRandom, type Random } from '../../../test/crash/seeded-random.js';
import { damaged } from '../../../test/kafka/support/damage.js';
import { COMPRESSIONS, type Compression } from '../protocol/index.js';
import { OutputLimitError } from './bounded-output.js';
import { decompress } from './decompress.js';

const TEXT = Buffer.from(Array.from({ length: 60 }, (_, n) => `${n ** 3} ${'ab'.repeat(n % 9)};`).join(''));
/** TEXT through `zstd --ultra -22`, which declares a window of 128 MiB. */
const ZSTD_TEXT = Buffer.from(
  'KLUv/QSIxQgAVhMqC8A9/tUlqaiJRXVcJgAmACYAQGRgCCcGnnGuQkQ4AcVyVfxcHZpcLUuuXpyrVLlqkqurcLkKToiSqyBHS8Jc' +
    'octuhkvdQHJjsPJRBbgEc/VyFfBXCTL3MVIWBuVtAjbS+WdxtLsgs+BVRFChBy929HnFE+pVdDuhGLTBX5mA0TAi8IYCaPMQsY+D' +
    '/pULblPlBCqym93RRQX5JRGBVGbBh0duwjVjmHAJMKARiDSbBkUGSXGgKBAKyHx49hWbkAFkBz+f8GRGZ904rXxSp6YssFCWVrwj' +
    'K8uzm3C+oIo8GT5nSHeFHvk3ESiXT8QGPNYdZzfez192iZTgEGBe76qP2XO3sPm9UBEGmTrTTiVNQZSlxG8NFcGHb1I=',
  'base64',
);

const unpack = (codec: Compression, input: Buffer, maxBytes: number): Buffer =>
  decompress(COMPRESSIONS.indexOf(codec), input, maxBytes);
const pack = (codec: 'snappy' | 'lz4', data: Buffer): Buffer =>
  Buffer.from(compressionsAlgorithms[codec].compressSync(data));

/** Java's snappy framing. */
function xerial(...blocks: Buffer[]): Buffer {
  const framed = blocks.flatMap((block) => [Buffer.from(block.length.toString(16).padStart(8, '0'), 'hex'), block]);
  return Buffer.concat([Buffer.from('82534e41505059000000000100000001', 'hex'), ...framed]);
}

/** A zstd frame of run-length blocks. */
function zstdRuns(windowDescriptor: number, count: number, runBytes: number): Buffer {
  const blocks = Buffer.alloc(4 * count);
  for (let index = 0; index < count; index += 1)
    blocks.writeUIntLE(runBytes * 8 + 2 + Number(index === count - 1), 4 * index, 3);
  return Buffer.concat([Buffer.from([0x28, 0xb5, 0x2f, 0xfd, 0, windowDescriptor]), blocks]);
}

/** Noise, runs and repeats of earlier parts. */
function compressible(random: Random): Buffer {
  let data = Buffer.alloc(1);
  for (let parts = below(random, 12); parts > 0; parts -= 1) {
    const length = below(random, 2 ** below(random, 16));
    const part = [
      () => Buffer.from(Array.from({ length: length % 700 }, () => below(random, 256))),
      () => Buffer.alloc(length, below(random, 256)),
      () => data.subarray(below(random, data.length)).subarray(0, length),
    ][below(random, 3)] as () => Buffer;
    data = Buffer.concat([data, part()]);
  }
  return data;
}

describe('decompress', () => {
  it.each(['snappy', 'lz4'] as const)('reads what the client library writes with %s', (codec) => {
    const random = seededRandom(1);
    for (let round = 0; round < 150; round += 1) {
      const data = compressible(random);
      expect([round, unpack(codec, pack(codec, data), data.length).equals(data)]).toEqual([round, true]);
    }
  });

  describe.each<[Compression, Buffer]>([
    ['gzip', gzipSync(TEXT)],
    ['snappy', pack('snappy', TEXT)],
    ['snappy', xerial(pack('snappy', TEXT.subarray(0, 300)), pack('snappy', TEXT.subarray(300)))],
    ['lz4', pack('lz4', TEXT)],
    ['zstd', ZSTD_TEXT],
  ])('with %s (%#)', (codec, input) => {
    it('allows exactly the limit', () => {
      expect(unpack(codec, input, TEXT.length).toString()).toBe(TEXT.toString());
      expect(() => unpack(codec, input, TEXT.length - 1)).toThrow(OutputLimitError);
    });

    it('fails or stays within the limit for any damage', () => {
      const random = seededRandom(2);
      const outcomes = new Set<string>();
      for (let round = 0; round < 600; round += 1) {
        try {
          outcomes.add(
            unpack(codec, damaged(input, random), 2000).length <= 2000 ? 'read' : `too long in round ${round}`,
          );
        } catch {
          outcomes.add('failed');
        }
      }
      expect([...outcomes].sort()).toEqual(['failed', 'read']);
    });
  });

  it('reads several zstd frames, and limits their total', () => {
    const two = Buffer.concat([ZSTD_TEXT, ZSTD_TEXT]);
    expect(unpack('zstd', two, 2 * TEXT.length)).toHaveLength(2 * TEXT.length);
    expect(() => unpack('zstd', two, 2 * TEXT.length - 1)).toThrow(OutputLimitError);
  });

  it('reads empty zstd data', () => {
    expect(unpack('zstd', Buffer.alloc(0), 1)).toHaveLength(0);
  });

  it('stops zstd data that expands to gigabytes', () => {
    expect(() => unpack('zstd', zstdRuns(0x38, 30_000, 131_072), 2 ** 20)).toThrow(OutputLimitError);
  });

  it('reads zstd data with many small blocks, or with a window of 2 GiB', () => {
    expect(unpack('zstd', zstdRuns(0x80, 100_000, 1), 2 ** 26)).toHaveLength(100_000);
    expect(unpack('zstd', zstdRuns(0xa8, 3, 100), 300)).toHaveLength(300);
  });

  it('rejects zstd data that is truncated, or that other bytes follow', () => {
    expect(() => unpack('zstd', ZSTD_TEXT.subarray(0, -3), TEXT.length)).toThrow('unexpected end');
    expect(() => unpack('zstd', Buffer.concat([ZSTD_TEXT, TEXT]), TEXT.length)).toThrow('not a zstd frame');
  });
});
