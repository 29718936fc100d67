/** Decompressed data would exceed its limit. */
export class OutputLimitError extends RangeError {
  constructor(maxBytes: number) {
    super(`the batch decompresses to more than ${maxBytes} bytes`);
  }
}

/** Below this size a loop is faster than a native copy. */
const SHORT_COPY = 32;

/** The output of an LZ77 decoder. It grows with the bytes produced, so a false length allocates nothing. */
export class BoundedOutput {
  length = 0;
  private buffer: Buffer = Buffer.alloc(0);

  constructor(private readonly maxBytes: number) {}

  /** Appends `count` bytes of the input. */
  literal(input: Buffer, start: number, count: number): void {
    if (start + count > input.length) throw new RangeError('a literal runs past the end of its block');
    const buffer = this.reserve(count);
    if (count > SHORT_COPY) input.copy(buffer, this.length, start, start + count);
    else for (let index = 0; index < count; index += 1) buffer[this.length + index] = input[start + index] ?? 0;
    this.length += count;
  }

  /** Repeats earlier output. The ranges may overlap, which repeats a pattern. */
  match(distance: number, count: number): void {
    if (distance === 0 || distance > this.length) throw new RangeError('a match starts outside the output');
    const buffer = this.reserve(count);
    const from = this.length - distance;
    if (count > SHORT_COPY && distance >= count) buffer.copyWithin(this.length, from, from + count);
    else for (let index = 0; index < count; index += 1) buffer[this.length + index] = buffer[from + index] ?? 0;
    this.length += count;
  }

  toBuffer(): Buffer {
    return this.buffer.subarray(0, this.length);
  }

  private reserve(count: number): Buffer {
    const needed = this.length + count;
    if (needed > this.maxBytes) throw new OutputLimitError(this.maxBytes);
    if (needed > this.buffer.length) {
      const larger = Buffer.allocUnsafe(Math.min(this.maxBytes, Math.max(1024, 2 * needed)));
      this.buffer.copy(larger, 0, 0, this.length);
      this.buffer = larger;
    }
    return this.buffer;
  }
}
