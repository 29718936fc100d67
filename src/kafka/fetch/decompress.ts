import zlib from 'node:zlib';
import { COMPRESSIONS } from '../protocol/index.js';
import { OutputLimitError } from './bounded-output.js';
import { decompressLz4 } from './lz4.js';
import { decompressSnappy } from './snappy.js';

/** A frame may declare a window above zlib's default limit of 128 MiB. Only the written part takes memory. */
const ZSTD_PARAMETERS = { [zlib.constants.ZSTD_d_windowLogMax]: 31 };

/** What zlib returns with the option `info`, which its types do not reflect. */
interface Decompressed {
  readonly buffer: Buffer;
  readonly engine: { readonly bytesWritten: number };
}

/**
 * @param codec the compression id in a batch's attributes
 * @throws {OutputLimitError} if the output would exceed `maxBytes`
 * @throws {Error} if the input is malformed
 */
export function decompress(codec: number, input: Buffer, maxBytes: number): Buffer {
  switch (COMPRESSIONS[codec]) {
    case 'none':
      return input;
    case 'gzip':
      return withinLimit(maxBytes, () => zlib.gunzipSync(input, { maxOutputLength: maxBytes }));
    case 'snappy':
      return decompressSnappy(input, maxBytes);
    case 'lz4':
      return decompressLz4(input, maxBytes);
    case 'zstd':
      return withinLimit(maxBytes, () => decompressZstd(input, maxBytes));
    default:
      throw new RangeError(`unknown compression ${codec}`);
  }
}

function decompressZstd(input: Buffer, maxBytes: number): Buffer {
  if (input.length === 0) return input;
  const options = { maxOutputLength: maxBytes, params: ZSTD_PARAMETERS, info: true };
  const { buffer, engine } = zlib.zstdDecompressSync(input, options) as unknown as Decompressed;
  // zlib ignores what follows its last frame, and those bytes may hold records.
  if (engine.bytesWritten < input.length) throw new RangeError('the data is not a zstd frame');
  return buffer;
}

function withinLimit(maxBytes: number, decode: () => Buffer): Buffer {
  try {
    return decode();
  } catch (error) {
    throw (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE' ? new OutputLimitError(maxBytes) : error;
  }
}
