import { BoundedOutput } from './bounded-output.js';

/*
 * Java writes snappy in xerial's framing: an 8-byte magic, two int32 versions, then blocks with an int32 length. Other
 * clients write one bare block. A block is its decompressed length as a varint, then elements. The low two bits of an
 * element's first byte select a literal, or a match with a distance of 11, 16 or 32 bits.
 *
 * The client library cannot read the framing in 1.35 and accepts no output limit.
 */

const XERIAL_MAGIC = Buffer.from('82534e4150505900', 'hex');
const XERIAL_HEADER_BYTES = 16;
/** A larger literal length gives the number of bytes that hold the real length. */
const LONGEST_INLINE_LITERAL = 60;

/** @throws {RangeError} if the input is malformed or the output exceeds `maxBytes` */
export function decompressSnappy(input: Buffer, maxBytes: number): Buffer {
  const output = new BoundedOutput(maxBytes);
  if (!input.subarray(0, XERIAL_MAGIC.length).equals(XERIAL_MAGIC)) readBlock(input, output);
  else
    for (let at = XERIAL_HEADER_BYTES; at < input.length;) {
      const end = at + 4 + input.readUInt32BE(at);
      if (end > input.length) throw new RangeError('a snappy block is truncated');
      readBlock(input.subarray(at + 4, end), output);
      at = end;
    }
  return output.toBuffer();
}

function readBlock(block: Buffer, output: BoundedOutput): void {
  let at = 0;
  let expectedLength = output.length;
  for (let scale = 1, byte = 0x80; byte >= 0x80; scale *= 0x80) {
    byte = block.readUInt8(at++);
    expectedLength += (byte & 0x7f) * scale;
  }
  while (at < block.length) {
    const tag = block.readUInt8(at++);
    const kind = tag & 3;
    let count = (tag >> 2) + 1;
    if (kind === 0) {
      if (count > LONGEST_INLINE_LITERAL) {
        const width = count - LONGEST_INLINE_LITERAL;
        count = block.readUIntLE(at, width) + 1;
        at += width;
      }
      output.literal(block, at, count);
      at += count;
    } else if (kind === 1) output.match(((tag >> 5) << 8) | block.readUInt8(at++), ((tag >> 2) & 7) + 4);
    else {
      const width = kind === 2 ? 2 : 4;
      output.match(block.readUIntLE(at, width), count);
      at += width;
    }
  }
  if (output.length !== expectedLength) throw new RangeError('a snappy block does not have its declared length');
}
