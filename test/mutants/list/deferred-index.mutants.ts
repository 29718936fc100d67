import type { Mutant } from '../mutant.js';

const SEGMENT = 'src/engines/file/segment/segment.ts';
const POSITIONS = 'src/engines/file/segment/unsynced-positions.ts';
const DEFERRAL = 'src/engines/file/index-deferral.ts';
const INSPECTION = 'src/engines/file/recovery/segment.inspection.ts';
const SPEC = 'test/crash/deferred-index.spec.ts';

const SYNC_SEGMENT = 'await orUntrusted(() => segment.sync());';
const seenIn = 'one producer, one topic, deferred index';

/** `deferIndexSync`: the marker, the unsynced positions and their recovery. */
export const DEFERRED_INDEX_MUTANTS: readonly Mutant[] = [
  {
    name: 'a deferred index has no marker',
    seenIn,
    edits: [
      { file: DEFERRAL, find: 'writeOpenIndexMarker(this.checkpoints, this.topicDir)', replace: 'Promise.resolve()' },
    ],
  },
  {
    name: 'a deferred index does not wait for its marker',
    seenIn,
    edits: [{ file: DEFERRAL, find: 'this.isMarked ? this.limits : undefined', replace: 'this.limits' }],
  },
  {
    name: 'a deferred index gets a position before its entry is synced',
    seenIn,
    edits: [
      {
        file: SEGMENT,
        find: SYNC_SEGMENT,
        replace: `if (defersSync) await writePositions(offsetIndex, positions, this.count); ${SYNC_SEGMENT}`,
      },
    ],
  },
  {
    name: 'a deferred index is not synced at a rotation or a shutdown',
    seenIn: 'rotation, deferred index',
    edits: [{ file: SEGMENT, find: 'await orUntrusted(() => this.syncPositions(files.offsetIndex));', replace: '' }],
  },
  {
    name: 'startup ignores the marker of a deferred index',
    seenIn,
    edits: [{ file: INSPECTION, find: 'isIndexOpen || firstMissing', replace: 'firstMissing' }],
  },
  {
    name: 'a deferred index is synced without writing its positions again',
    edits: [
      { file: POSITIONS, find: 'await writePositions(offsetIndex, this.positions, this.firstRecord);', replace: '' },
    ],
    insteadOfSweep: { spec: SPEC, because: 'the simulated disk drops a page only in a sync, and keeps it readable' },
  },
  {
    name: 'startup completes a deferred index without writing its entries again',
    edits: [{ file: INSPECTION, find: 'const isAdopted = this.isIndexOpen', replace: 'const isAdopted = false' }],
    insteadOfSweep: {
      spec: SPEC,
      because: 'it takes a kill right after a failed sync, which the bounded sweep may miss',
    },
  },
];
