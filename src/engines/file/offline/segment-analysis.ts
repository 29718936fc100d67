import { CorruptLogError, SegmentInspection, type Repair } from '../recovery/index.js';
import {
  hasOnlyZeros,
  OffsetIndexReader,
  SegmentReader,
  type SegmentExtent,
  type SegmentStores,
} from '../segment/index.js';
import type { SegmentPair } from './topic-files.js';

/** How startup treats a segment, and how to read its messages even if startup rejects it. */
export interface SegmentAnalysis {
  /** What startup would serve or, if it rejects the segment, everything the index lists. */
  readonly extent: SegmentExtent;
  readonly positions: OffsetIndexReader;
  /** Whether the last message is known to end at the end of the extent. */
  readonly isEndKnown: boolean;
  /** Repairs that startup performs automatically. */
  readonly repairs: readonly Repair[];
  /** Why startup rejects the segment. */
  readonly startupError: CorruptLogError | undefined;
}

/**
 * @param pair both files must exist
 * @param furthestCheckpoint the highest checkpoint offset of the topic
 * @param isIndexOpen whether the topic has the open-index marker
 */
export async function analyzeSegment(
  stores: SegmentStores,
  pair: SegmentPair,
  isLast: boolean,
  furthestCheckpoint: number,
  isIndexOpen: boolean,
): Promise<SegmentAnalysis> {
  const inspection = new SegmentInspection(stores, { segment: pair.segment, offsetIndex: pair.offsetIndex });
  try {
    const { extent, repairs } = isLast
      ? await inspection.inspectLast(furthestCheckpoint - pair.baseOffset, isIndexOpen)
      : await inspection.inspectOlder();
    const positions = await OffsetIndexReader.open(stores, pair.offsetIndex, filledPositions(repairs));
    return { extent, positions, isEndKnown: true, repairs, startupError: undefined };
  } catch (error) {
    if (!(error instanceof CorruptLogError)) throw error;
    const positions = await OffsetIndexReader.open(stores, pair.offsetIndex);
    return {
      extent: await indexedExtent(stores, pair, positions),
      positions,
      isEndKnown: false,
      repairs: [],
      startupError: error,
    };
  }
}

/** The extent of everything the offset index lists, excluding preallocated zeros after the last message. */
export async function indexedExtent(
  stores: SegmentStores,
  { segment }: SegmentPair,
  positions: OffsetIndexReader,
): Promise<SegmentExtent> {
  const count = await positions.countWithoutZeroTail();
  const size = await stores.segments.size(segment);
  const end = await SegmentReader.forScan(stores, segment, size).endByLength((await positions.at(count - 1)) ?? 0);
  const isEnd = end !== undefined && (await hasOnlyZeros(stores.segments, segment, end, size));
  return { count, endPosition: isEnd ? end : size };
}

/** The positions that startup would write to the index, by record. */
function filledPositions(repairs: readonly Repair[]): ReadonlyMap<number, number> {
  const filled = new Map<number, number>();
  for (const repair of repairs) {
    if (repair.kind === 'fill')
      repair.positions.forEach((position, index) => filled.set(repair.first + index, position));
  }
  return filled;
}
