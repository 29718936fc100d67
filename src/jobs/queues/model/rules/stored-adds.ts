import type { QueueState, RetentionAges, Transaction } from '../state/index.js';
import { addAsFailed, addNodes, type NewJob } from './adding.js';
import { keyNote, setKey } from './deduplication-keys.js';

/* These adds were made in a transaction of the application, and run after its commit. Their caller has gone by then. */

/** How long a row of a `stagingTable` can be forwarded again without a second copy of its jobs. */
const RECEIPT_MS = 300_000;

/** A job whose caller has already got its id. */
export interface StoredNode {
  readonly queue: string;
  readonly job: NewJob & { readonly id: string };
}

export function addOrStoreAsFailed(
  tx: Transaction,
  nodes: readonly StoredNode[],
  ages: RetentionAges | undefined,
): void {
  const results = addNodes(tx, nodes, ages);
  for (const [index, result] of results.entries()) {
    if (!('refusal' in result)) continue;
    const { queue, job } = nodes[index] as StoredNode;
    const reason = `the job could not be added, because its parent ${job.parent?.queue}:${job.parent?.id} is missing`;
    addAsFailed(tx, tx.queue(queue), job, reason);
  }
}

/**
 * Adds the jobs unless this call has run already. A job's id prevents a second copy only while that job exists, so the
 * call leaves a deduplication key with an expiry.
 * @returns whether it has run now
 */
export function addOnce(tx: Transaction, queue: QueueState, nodes: readonly StoredNode[], token: string): boolean {
  const key = `mmmq/${token}`;
  if (keyNote(tx, queue, key) !== undefined) return false;
  addOrStoreAsFailed(tx, nodes, tx.limits.ages);
  setKey(tx, queue, key, '', tx.now + RECEIPT_MS);
  return true;
}
