/*
 * Kafka's fixed-width wire types, big-endian. A string has an int16 length, and bytes and arrays have an int32 length.
 * A length of -1 is null. Every broker from 3.3 on accepts request versions that use only these types.
 */

export class WireWriter {
  private buffer = Buffer.allocUnsafe(256);
  private length = 0;

  int8(value: number): this {
    this.length = this.reserve(1).writeInt8(value, this.length);
    return this;
  }

  int16(value: number): this {
    this.length = this.reserve(2).writeInt16BE(value, this.length);
    return this;
  }

  int32(value: number): this {
    this.length = this.reserve(4).writeInt32BE(value, this.length);
    return this;
  }

  int64(value: number): this {
    this.length = this.reserve(8).writeBigInt64BE(BigInt(value), this.length);
    return this;
  }

  string(value: string | null): this {
    if (value === null) return this.int16(-1);
    const bytes = Buffer.from(value);
    return this.int16(bytes.length).raw(bytes);
  }

  bytes(value: Buffer | null): this {
    return value === null ? this.int32(-1) : this.int32(value.length).raw(value);
  }

  array<T>(elements: readonly T[] | null, write: (element: T) => unknown): this {
    this.int32(elements?.length ?? -1);
    for (const element of elements ?? []) write(element);
    return this;
  }

  toBuffer(): Buffer {
    return this.buffer.subarray(0, this.length);
  }

  private raw(bytes: Buffer): this {
    this.length += bytes.copy(this.reserve(bytes.length), this.length);
    return this;
  }

  private reserve(bytes: number): Buffer {
    if (this.length + bytes > this.buffer.length) {
      const larger = Buffer.allocUnsafe(2 * (this.length + bytes));
      this.buffer.copy(larger, 0, 0, this.length);
      this.buffer = larger;
    }
    return this.buffer;
  }
}

/** Every method throws a RangeError if the bytes end early. No length is trusted before it is checked. */
export class WireReader {
  private position = 0;

  constructor(private readonly buffer: Buffer) {}

  get remaining(): number {
    return this.buffer.length - this.position;
  }

  /** Skips fields that the caller does not need. */
  skip(bytes: number): this {
    this.advance(bytes);
    return this;
  }

  int8(): number {
    return this.buffer.readInt8(this.advance(1));
  }

  int16(): number {
    return this.buffer.readInt16BE(this.advance(2));
  }

  int32(): number {
    return this.buffer.readInt32BE(this.advance(4));
  }

  /** For offsets and times, which are far below 2^53. */
  int64(): number {
    const value = Number(this.bigInt64());
    if (!Number.isSafeInteger(value)) throw new RangeError('an offset or time exceeds 2^53');
    return value;
  }

  bigInt64(): bigint {
    return this.buffer.readBigInt64BE(this.advance(8));
  }

  /** Null is read as the empty string. */
  string(): string {
    return this.take(this.int16()).toString();
  }

  /** A view, not a copy. Null is read as no bytes. */
  bytes(): Buffer {
    return this.take(this.int32());
  }

  /** Null is read as the empty array. */
  array<T>(read: () => T): T[] {
    const count = this.int32();
    if (count > this.remaining) throw new RangeError(`${count} elements do not fit in ${this.remaining} bytes`);
    return Array.from({ length: Math.max(0, count) }, read);
  }

  private take(length: number): Buffer {
    const start = this.advance(length === -1 ? 0 : length);
    return this.buffer.subarray(start, this.position);
  }

  private advance(bytes: number): number {
    if (bytes < 0 || bytes > this.remaining) throw new RangeError(`cannot read ${bytes} of ${this.remaining} bytes`);
    this.position += bytes;
    return this.position - bytes;
  }
}
