import { BoundedOutput } from './bounded-output.js';

/*
 * The LZ4 frame format, little-endian:
 *
 *   frame:    magic | flags | block size | content size? | dictionary id? | header checksum | blocks | 0 | checksum?
 *   block:    length uint32, whose top bit means "not compressed" | sequences | checksum?
 *   sequence: token: 4 bits of literal length, 4 bits of match length | literal | distance uint16
 *
 * The frame's checksums are skipped, because the batch's CRC covers the same bytes. The client library's decoder
 * accepts no output limit.
 */

const MAGIC = 0x184d2204;
const HAS_DICTIONARY = 0x01;
const HAS_CONTENT_CHECKSUM = 0x04;
const HAS_CONTENT_SIZE = 0x08;
const HAS_BLOCK_CHECKSUMS = 0x10;
const NOT_COMPRESSED = 2 ** 31;
const MIN_MATCH = 4;

/** @throws {RangeError} if the input is malformed or the output exceeds `maxBytes` */
export function decompressLz4(input: Buffer, maxBytes: number): Buffer {
  const output = new BoundedOutput(maxBytes);
  for (let at = 0; at < input.length;) at = readFrame(input, at, output);
  return output.toBuffer();
}

/** @returns the position after the frame */
function readFrame(input: Buffer, start: number, output: BoundedOutput): number {
  if (input.readUInt32LE(start) !== MAGIC) throw new RangeError('the data is not an LZ4 frame');
  const flags = input.readUInt8(start + 4);
  if (flags >> 6 !== 1 || flags & HAS_DICTIONARY) throw new RangeError('the LZ4 frame has unsupported flags');
  let at = start + 7 + (flags & HAS_CONTENT_SIZE ? 8 : 0);
  for (let header = input.readUInt32LE(at); header !== 0; header = input.readUInt32LE(at)) {
    const length = header % NOT_COMPRESSED;
    at += 4;
    if (at + length > input.length) throw new RangeError('an LZ4 block is truncated');
    if (header >= NOT_COMPRESSED) output.literal(input, at, length);
    else readBlock(input.subarray(at, at + length), output);
    at += length + (flags & HAS_BLOCK_CHECKSUMS ? 4 : 0);
  }
  return at + 4 + (flags & HAS_CONTENT_CHECKSUM ? 4 : 0);
}

function readBlock(block: Buffer, output: BoundedOutput): void {
  let at = 0;
  /** A length of 15 continues in the following bytes, up to the first that is not 255. */
  const lengthFrom = (nibble: number): number => {
    let length = nibble;
    for (let byte = nibble === 15 ? 255 : 0; byte === 255; length += byte) byte = block.readUInt8(at++);
    return length;
  };
  while (at < block.length) {
    const token = block.readUInt8(at++);
    const literalLength = lengthFrom(token >> 4);
    output.literal(block, at, literalLength);
    at += literalLength;
    // The last sequence has no match.
    if (at === block.length) return;
    const distance = block.readUInt16LE(at);
    at += 2;
    output.match(distance, lengthFrom(token & 15) + MIN_MATCH);
  }
}
