import { INDEX_RECORD_BYTES } from './offset-index.store.js';
import type { SegmentStores } from './segment.js';

/** 64 KiB of the index. */
export const RECORDS_PER_READ = 8192;

/** Reads the positions in an offset index through one buffer. An invalid record is returned as NaN. */
export class OffsetIndexReader {
  /** The number of complete records in the file. */
  readonly count: number;
  private buffer: readonly number[] = [];
  private bufferStart = 0;

  /**
   * @param fileSize 0 for a missing file
   * @param overrides positions by record that take precedence over the file: those that startup restores or appends
   */
  constructor(
    private readonly stores: SegmentStores,
    private readonly path: string,
    fileSize: number,
    private readonly overrides: ReadonlyMap<number, number> = new Map(),
  ) {
    this.count = Math.floor(fileSize / INDEX_RECORD_BYTES);
  }

  static async open(
    stores: SegmentStores,
    path: string,
    overrides?: ReadonlyMap<number, number>,
  ): Promise<OffsetIndexReader> {
    return new OffsetIndexReader(stores, path, await stores.offsetIndexes.size(path), overrides);
  }

  /** Reads ahead, for sequential access. Returns undefined after the last record. */
  async at(record: number): Promise<number | undefined> {
    const override = this.overrides.get(record);
    if (override !== undefined) return override;
    if (record < 0 || record >= this.count) return undefined;
    if (!this.isBuffered(record, 1)) await this.fill(record, RECORDS_PER_READ);
    return this.buffer[record - this.bufferStart];
  }

  /** Up to `count` positions from record `first`, fewer at the end of the file. Does not read ahead. */
  async range(first: number, count: number): Promise<number[]> {
    if (!this.isBuffered(first, count)) await this.fill(first, count);
    const positions = this.buffer.slice(first - this.bufferStart, first - this.bufferStart + count);
    if (this.overrides.size === 0) return positions;
    return positions.map((position, index) => this.overrides.get(first + index) ?? position);
  }

  /**
   * The number of records before the trailing zeros. Record 0 always counts: it is the one record that may be zero,
   * and only the segment file can show whether it is real.
   * @param beforeRead receives the count so far before each chunk is read, and may throw to stop
   */
  async countWithoutZeroTail(beforeRead?: (count: number) => void): Promise<number> {
    let { count } = this;
    while (count > 1) {
      beforeRead?.(count);
      const first = Math.max(1, count - RECORDS_PER_READ);
      const last = (await this.range(first, count - first)).findLastIndex((position) => position !== 0);
      if (last >= 0) return first + last + 1;
      count = first;
    }
    return count;
  }

  private isBuffered(first: number, count: number): boolean {
    return first >= this.bufferStart && first + count <= this.bufferStart + this.buffer.length;
  }

  private async fill(first: number, count: number): Promise<void> {
    // A small index is read only once.
    const [start, length] = this.count <= RECORDS_PER_READ ? [0, this.count] : [first, count];
    this.buffer = await this.stores.offsetIndexes.read(this.path, start, length);
    this.bufferStart = start;
  }
}
