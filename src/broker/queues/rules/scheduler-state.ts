import type { Job, QueueState } from '../state/index.js';

/** A scheduler's note has the time of its next job as score, and its template's data as text. */
export const SCHEDULERS = 'schedulers';

export function scheduledIdOf(schedulerId: string, atMs: number): string {
  return `repeat:${schedulerId}:${atMs}`;
}

/** Whether this is the next job of a scheduler. The scheduler would end without it, so it cannot be removed alone. */
export function isScheduled(queue: QueueState, job: Job): boolean {
  const schedulerId = job.details?.schedulerId;
  const note = schedulerId === undefined ? undefined : queue.note(SCHEDULERS, schedulerId);
  return note !== undefined && scheduledIdOf(note.key, note.score) === job.key;
}
