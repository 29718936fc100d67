import { gunzipSync } from 'node:zlib';
import { COMPRESSIONS } from '../protocol/index.js';
import { OutputLimitError } from './bounded-output.js';
import { decompressLz4 } from './lz4.js';
import { decompressSnappy } from './snappy.js';
import { decompressZstd } from './zstd.js';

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
      return decompressGzip(input, maxBytes);
    case 'snappy':
      return decompressSnappy(input, maxBytes);
    case 'lz4':
      return decompressLz4(input, maxBytes);
    case 'zstd':
      return decompressZstd(input, maxBytes);
    default:
      throw new RangeError(`unknown compression ${codec}`);
  }
}

function decompressGzip(input: Buffer, maxBytes: number): Buffer {
  try {
    return gunzipSync(input, { maxOutputLength: maxBytes });
  } catch (error) {
    throw (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE' ? new OutputLimitError(maxBytes) : error;
  }
}
