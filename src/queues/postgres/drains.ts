import { pause } from '../../common/async/index.js';
import {
  BusyError,
  drainStep,
  type DrainTask,
  drainTaskOf,
  type QueueState,
  type Transaction,
} from '../model/index.js';
import { DRAIN } from './schema/index.js';

/*
 * A drain of several steps leaves a note in its queue. The note's `seq` is the moment of the drain, its score is the
 * time of the last step, and its value is what is left. Until it is gone, claims get no job, and a call that finds a
 * job that has not started waits.
 */

/** After this time without a step, the drain's caller counts as dead, and whoever waits for it goes on. */
const ABANDONED_MS = 5_000;
const POLL_MS = 100;

/** The first step. @returns whether others must follow */
export function beginDrain(tx: Transaction, queue: QueueState, withDelayed: boolean): boolean {
  if (queue.note(DRAIN, '') !== undefined) throw new BusyError(queue.name);
  // The `seq` of the note is known only at the commit, so it replaces the task's.
  const rest = drainStep(tx, queue, drainTaskOf(withDelayed, Infinity));
  if (rest !== undefined) tx.putNote(queue, DRAIN, '', { score: tx.now, value: rest });
  return rest !== undefined;
}

type Progress = 'done' | 'stepped' | 'waiting';
export type DrainRule = (tx: Transaction, queue: QueueState) => Progress;

function continueDrain(tx: Transaction, queue: QueueState, isOwn: boolean): Progress {
  const note = queue.note<DrainTask>(DRAIN, '');
  if (note === undefined) return 'done';
  if (!isOwn && Math.abs(tx.now - note.score) < ABANDONED_MS) return 'waiting';
  const rest = drainStep(tx, queue, { ...note.value, maxSeq: note.seq });
  if (rest === undefined) tx.delete(queue, note);
  else tx.putNote(queue, DRAIN, '', { score: tx.now, seq: note.seq, value: rest });
  return rest === undefined ? 'done' : 'stepped';
}

/**
 * Resolves when the queue has no drain.
 * @param isOwn whether the caller has begun it
 */
export async function finishDrain(run: (rule: DrainRule) => Promise<unknown>, isOwn: boolean): Promise<void> {
  for (let mayStep = isOwn; ;) {
    const isAllowed = mayStep;
    const progress = await run((tx, queue) => continueDrain(tx, queue, isAllowed));
    if (progress === 'done') return;
    if (progress === 'stepped') mayStep = true;
    else await pause(POLL_MS);
  }
}
