import { Decompress } from 'fzstd';
import { BoundedOutput, OutputLimitError } from './bounded-output.js';

/*
 * Node.js 20 has no zstd, so `fzstd` decodes it on every version. That library allocates the window that a frame
 * declares, up to 2 GiB, and moves it after each block. So each frame is measured first (RFC 8878, section 3.1).
 */

const MAGIC = 0xfd2fb528;
const SINGLE_SEGMENT = 0x20;
const HAS_CHECKSUM = 0x04;
const WINDOW_AT = 5;
const MIN_WINDOW_LOG = 10;
const MAX_BLOCK_BYTES = 128 * 1024;
const RUN_LENGTH_BLOCK = 1;
/** Limits the time spent on moving windows to about a second. 64 MiB at the default level need a quarter of it. */
const MAX_MOVED_BYTES = 2 ** 32;

/** @throws {Error} if the input is malformed or the output exceeds `maxBytes` */
export function decompressZstd(input: Buffer, maxBytes: number): Buffer {
  const output = new BoundedOutput(maxBytes);
  let movedBytes = 0;
  for (let rest = input; rest.length > 0;) {
    const { frame, blocks, windowBytes } = firstFrame(rest, maxBytes);
    movedBytes += blocks * windowBytes;
    if (movedBytes > MAX_MOVED_BYTES) throw new RangeError('the zstd data has too many blocks for its window size');
    new Decompress((block) => {
      output.literal(Buffer.from(block.buffer, block.byteOffset, block.length), 0, block.length);
    }).push(frame, true);
    rest = rest.subarray(frame.length);
  }
  return output.toBuffer();
}

/** Returns a copy of the first frame whose window is no larger than its output can be. */
function firstFrame(input: Buffer, maxBytes: number): { frame: Buffer; blocks: number; windowBytes: number } {
  if (input.readUInt32LE(0) !== MAGIC) throw new RangeError('the data is not a zstd frame');
  const flags = input.readUInt8(4);
  if (flags & 3) throw new RangeError('the zstd frame needs a dictionary');
  const isSingleSegment = (flags & SINGLE_SEGMENT) !== 0;
  const sizeWidth = flags >> 6 === 0 ? Number(isSingleSegment) : 1 << (flags >> 6);
  let at = WINDOW_AT + Number(!isSingleSegment) + sizeWidth;
  let blocks = 0;
  for (let isLast = false; !isLast; blocks += 1) {
    const header = input.readUIntLE(at, 3);
    isLast = (header & 1) === 1;
    at += 3 + (((header >> 1) & 3) === RUN_LENGTH_BLOCK ? 1 : header >> 3);
  }
  if (flags & HAS_CHECKSUM) at += 4;
  if (at > input.length) throw new RangeError('the zstd frame is truncated');
  const frame = Buffer.from(input.subarray(0, at));
  if (isSingleSegment) {
    // The window is the content size.
    const size = sizeWidth === 8 ? Number(frame.readBigUInt64LE(WINDOW_AT)) : frame.readUIntLE(WINDOW_AT, sizeWidth);
    if (size > maxBytes) throw new OutputLimitError(maxBytes);
    return { frame, blocks, windowBytes: size };
  }
  const neededLog = Math.ceil(Math.log2(Math.max(MAX_BLOCK_BYTES, Math.min(maxBytes, blocks * MAX_BLOCK_BYTES))));
  const descriptor = Math.min(frame.readUInt8(WINDOW_AT), (neededLog - MIN_WINDOW_LOG) << 3);
  frame.writeUInt8(descriptor, WINDOW_AT);
  return { frame, blocks, windowBytes: 2 ** (MIN_WINDOW_LOG + (descriptor >> 3)) * (1 + (descriptor & 7) / 8) };
}
