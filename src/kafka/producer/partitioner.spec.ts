import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { murmur2, partitionOf } from './partitioner.js';

interface Vector {
  readonly key: string;
  readonly hash: number;
  readonly partitions: readonly number[];
}

const GOLDEN = join(import.meta.dirname, '../../../test/golden/kafka/murmur2.json');
const COUNTS = [1, 2, 3, 4, 7, 12, 100];

describe('partitioner', () => {
  it('hashes and partitions keys like the Java client [K33]', async () => {
    const vectors = JSON.parse(await readFile(GOLDEN, 'utf8')) as readonly Vector[];
    expect(vectors.length).toBe(300);
    for (const { key, hash, partitions } of vectors) {
      const bytes = Buffer.from(key, 'hex');
      expect({ key, hash: murmur2(bytes) }).toEqual({ key, hash });
      expect(COUNTS.map((count) => partitionOf(bytes, count))).toEqual(partitions);
    }
  });
});
