export { encodeEntries, entryBytesAt, encodeLength, encodePlaceholders } from './entry.codec.js';
export { firstOffsetIn, isTrimmedAway, removeTrimmed } from './marker.js';
export { LogUntrustedError } from './log-untrusted.error.js';
export { OffsetIndexReader, RECORDS_PER_READ } from './offset-index.reader.js';
export { INDEX_RECORD_BYTES, OffsetIndexStore, readPositions, writePositions } from './offset-index.store.js';
export { SegmentChain } from './segment-chain.js';
export {
  markerFileName,
  offsetIndexFileName,
  parseMarkerName,
  parseSegmentName,
  segmentFileName,
} from './segment-name.js';
export { MAX_DAMAGED_RUN, SegmentReader } from './segment.reader.js';
export { SegmentStore } from './segment.store.js';
export type { ChainedSegment, SegmentExtent, SegmentStores } from './segment.js';
export { bytesBeforeZeros, hasOnlyZeros } from './trailing-zeros.js';
export type { UnsyncedLimits } from './unsynced-positions.js';
