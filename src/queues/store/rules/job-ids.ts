import { type QueueState, STORE_QUEUE, type Transaction } from '../state/index.js';

const COUNTERS = 'counters';
const ID = 'id';
const DAMAGE = 'damage';
/** More ids than the lost end of a log can have given out. */
const SKIPPED_IDS = 100_000_000;

/** Gives out the next numeric ids of a queue. @returns the first */
export function nextIds(tx: Transaction, queue: QueueState, count: number): number {
  const floor = tx.state.queues.get(STORE_QUEUE)?.note<number>(COUNTERS, DAMAGE)?.value ?? 0;
  const last = Math.max(queue.note<number>(COUNTERS, ID)?.value ?? 0, floor);
  // No id may be above the store's `seq`.
  tx.state.seq += count;
  tx.putNote(queue, COUNTERS, ID, { value: last + count });
  return last + 1;
}

export function nextId(tx: Transaction, queue: QueueState): string {
  return String(nextIds(tx, queue, 1));
}

/** Makes the queue's numeric ids continue above a number. */
export function raiseIds(tx: Transaction, queue: QueueState, above: number): void {
  const next = nextIds(tx, queue, 0);
  if (next <= above) nextIds(tx, queue, above - next + 1);
}

/** Makes all queues continue above any id that a lost record may have given out. */
export function skipLostIds(tx: Transaction, lostAt: number): void {
  const queue = tx.queue(STORE_QUEUE);
  if ((queue.note(COUNTERS, DAMAGE)?.score ?? -1) >= lostAt) return;
  tx.state.seq += SKIPPED_IDS;
  tx.putNote(queue, COUNTERS, DAMAGE, { score: lostAt, value: tx.state.seq });
}
