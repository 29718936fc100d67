export { Compaction } from './compaction.js';
export { DueHeap } from './due-heap.js';
export { DueTable, hashOfOffset, type Slot } from './due-table.js';
export { JournalFollower, type Term } from './journal-follower.js';
export { type Encoded, JournalState, type RoundRecord } from './journal-state.js';
export { APPEND_MAX_BYTES, Journal, withinBytes } from './journal.js';
