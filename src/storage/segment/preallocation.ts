import { INDEX_RECORD_BYTES } from './offset-index.store.js';

/*
 * Zeros behind the messages of a file, which the next appends overwrite. A sync of bytes in a file that has its size already waits for the disk alone; one that
 * makes the file longer also waits for the journal of the file system, which takes half as long again.
 */

/** Of what a file has already, so much is allocated ahead. */
const SHARE = 1 / 8;
const MAX_BYTES = 256 * 1024;
/** Zeros that fewer appends will fill cost more than they save. */
const MIN_APPENDS = 8;
/** Where there is room for so many appends still, it is soon enough behind the next one. */
const APPENDS_LEFT = 2;

/** The most of one write. The next append waits for it, and this much is on the disk by the time that a producer has made its next batch. */
const ZEROS = Buffer.alloc(128 * 1024);

/** To be read only. @param bytes as {@link missingZeros} gives them */
export function zeros(bytes: number): Buffer {
  return ZEROS.subarray(0, bytes);
}

/**
 * How many zeros a file should have more. One of few appends, as most topics have, gets none, and neither do large appends. In an offset index they are whole records.
 * @param end of its messages
 * @param fileEnd how far it reaches
 * @param appendBytes what the last append took of it
 */
export function missingZeros(end: number, fileEnd: number, appendBytes: number): number {
  const left = fileEnd - end;
  if (left >= APPENDS_LEFT * appendBytes) return 0;
  const records = Math.floor((end * SHARE) / INDEX_RECORD_BYTES);
  const bytes = Math.min(MAX_BYTES, records * INDEX_RECORD_BYTES);
  return bytes < MIN_APPENDS * appendBytes ? 0 : Math.min(bytes - left, ZEROS.length);
}
