import type { ChainedSegment } from '../segment/index.js';
import type { SyncState } from './synced-topics.js';

/** The result of inspecting a topic directory, including the repairs needed before the topic can be used. */
export interface TopicFindings {
  /** The segments after the repairs, in order. */
  readonly segments: readonly ChainedSegment[];
  /** The first index record of the last segment's last group commit. Equals the count if no record may be unsynced. */
  readonly lastCommitStart: number;
  /** In execution order; each is synced before the next. Running them again gives the same result. */
  readonly repairs: readonly Repair[];
  readonly warnings: readonly string[];
  /** Each dispatcher's checkpoint offset after the repairs. Undefined if its file holds no valid offset. */
  readonly checkpoints: ReadonlyMap<string, number | undefined>;
  /** The dispatchers that have a state file beside their checkpoint. */
  readonly dispatchersWithState: readonly string[];
  readonly hasCheckpointsDirectory: boolean;
  /** Whether the log has the open-index marker. */
  readonly isIndexOpen: boolean;
  /** The parts known to be on disk. */
  readonly synced: SyncState;
}

export type Repair =
  /** Writes missing positions to an offset index, from record `first` on. The segment file is synced first. */
  | {
      readonly kind: 'fill';
      readonly path: string;
      readonly segment: string;
      readonly first: number;
      readonly positions: readonly number[];
      /** Bytes of the segment file to write again first. Their sync may have failed, and would not be repeated. */
      readonly rewrite?: { readonly start: number; readonly end: number };
      readonly reason: string;
    }
  /** Truncates a file. The removed bytes were never acknowledged. */
  | { readonly kind: 'truncate'; readonly path: string; readonly size: number; readonly reason: string }
  /** Truncates zeros: preallocation that any killed process leaves, or an append whose data never reached the disk. */
  | { readonly kind: 'trim'; readonly path: string; readonly size: number }
  /** Creates the empty companion of an empty segment or index file. */
  | { readonly kind: 'create'; readonly path: string; readonly companion: string; readonly reason: string }
  /** Removes the files below the marker, which an interrupted trim left. `path` is the topic directory. */
  | { readonly kind: 'remove-trimmed'; readonly path: string; readonly firstOffset: number; readonly reason: string }
  /** Moves a checkpoint that is past the end of the topic back to the end. */
  | { readonly kind: 'set-checkpoint'; readonly path: string; readonly offset: number; readonly reason: string };
