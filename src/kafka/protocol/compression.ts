import zlib from 'node:zlib';

/** In the order of their ids in a batch's attributes. */
export const COMPRESSIONS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
export type Compression = (typeof COMPRESSIONS)[number];

/** Node.js has zstd from 22.15. */
export function isCompressionAvailable(compression: Compression): boolean {
  return compression !== 'zstd' || 'zstdCompressSync' in zlib;
}
