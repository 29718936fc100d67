import { INDEX_RECORD_BYTES } from './offset-index.store.js';

/*
 * Preallocation writes zeros after a file's messages for later appends to overwrite. A sync that does not change the
 * file size waits only for the disk. One that extends the file also waits for the file system journal and takes about
 * 50% longer.
 */

/** The fraction of the current file size to preallocate. */
const PREALLOCATED_FRACTION = 1 / 8;
/**
 * Limit per write. The next append waits for it, so it should take no longer than a producer needs for its next batch.
 */
const MAX_BYTES = 128 * 1024;
/** For larger appends, writing each byte twice costs more than it saves. */
const MAX_APPEND_BYTES = 32 * 1024;
/** A file gets no preallocation unless its share would hold this many appends. */
const MIN_APPENDS = 8;
/** Preallocation is deferred while this many appends still fit. */
const APPENDS_LEFT = 2;

const ZEROS = Buffer.alloc(MAX_BYTES);

/**
 * Returns a shared buffer of zeros, which must not be modified.
 * @param bytes a result of {@link missingZeros}
 */
export function zeros(bytes: number): Buffer {
  return ZEROS.subarray(0, bytes);
}

/**
 * The number of zero bytes to add to a file. It is 0 for large appends and for a file with few appends, as in most
 * topics. For an offset index it is a multiple of the record size.
 * @param end the end of the file's messages
 * @param fileEnd the file size
 * @param appendBytes the bytes that the last append wrote to the file
 */
export function missingZeros(end: number, fileEnd: number, appendBytes: number): number {
  const left = fileEnd - end;
  if (left >= APPENDS_LEFT * appendBytes || appendBytes > MAX_APPEND_BYTES) return 0;
  const records = Math.floor((end * PREALLOCATED_FRACTION) / INDEX_RECORD_BYTES);
  const bytes = records * INDEX_RECORD_BYTES;
  return bytes < MIN_APPENDS * appendBytes ? 0 : Math.min(bytes - left, MAX_BYTES);
}
