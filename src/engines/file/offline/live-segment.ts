import { OffsetIndexReader, SegmentReader, type SegmentStores } from '../segment/index.js';
import { readEntries, type SegmentEntry } from './segment-entries.js';
import { indexedExtent, type SegmentAnalysis } from './segment-analysis.js';
import type { SegmentPair } from './topic-files.js';

/**
 * Analyzes the segment a running broker is appending to. Indexed entries were synced before their positions were
 * written. Anything after them is ignored.
 * @param pair both files must exist
 */
export async function analyzeLiveSegment(stores: SegmentStores, pair: SegmentPair): Promise<SegmentAnalysis> {
  const positions = await OffsetIndexReader.open(stores, pair.offsetIndex);
  return {
    extent: await indexedExtent(stores, pair, positions),
    positions,
    isEndKnown: false,
    repairs: [],
    startupError: undefined,
  };
}

/**
 * Reads an entry again with fresh buffers. Corruption seen in a live read may be transient: the broker may have rolled
 * back an append and written another in its place.
 * @returns undefined if the record no longer exists
 */
export async function rereadLiveEntry(
  stores: SegmentStores,
  pair: SegmentPair,
  record: number,
): Promise<SegmentEntry | undefined> {
  const { extent, positions, isEndKnown } = await analyzeLiveSegment(stores, pair);
  const reader = SegmentReader.forScan(stores, pair.segment, extent.endPosition);
  for await (const entry of readEntries(reader, positions, { first: record, count: extent.count, isEndKnown }))
    return entry;
  return undefined;
}
