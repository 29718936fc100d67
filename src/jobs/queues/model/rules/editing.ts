import type { Job, JobRow, QueueState, Transaction } from '../state/index.js';
import { keepLastAttempt } from './attempts.js';
import { onChildRetried } from './flows.js';
import type { Finished } from './metrics.js';
import { delay, emitWaiting, endDelay, enqueue, place, wait } from './placement.js';
import { countOfStep } from './ranges.js';
import { requireJob } from './refused.error.js';
import { clearLogs, LOG } from './removal.js';

export function updateData(tx: Transaction, queue: QueueState, id: string, data: string): void {
  tx.put(queue, requireJob(queue, id).copy({ data: tx.text(data, "the job's data") }));
}

export function updateProgress(tx: Transaction, queue: QueueState, id: string, progress: string): void {
  tx.put(queue, requireJob(queue, id).copy({ progress: tx.text(progress, "the job's progress") }));
  tx.emit(queue, 'event', 'progress', 'jobId', id, 'data', progress);
}

/**
 * @param keepCount 0 to keep all lines
 * @returns the number of lines
 */
export function addLog(tx: Transaction, queue: QueueState, id: string, line: string, keepCount: number): number {
  requireJob(queue, id);
  const seq = tx.nextSeq();
  tx.putNote(queue, LOG, String(seq), { owner: id, seq, value: 0, text: tx.text(line, 'the log line') });
  if (keepCount > 0) clearLogs(tx, queue, id, keepCount);
  // Older lines may still be waiting for a later step to delete them, so the size is capped at `keepCount`.
  return Math.min(queue.table(LOG, id).rows.size, keepCount || Infinity);
}

export function changeDelay(tx: Transaction, queue: QueueState, id: string, delayMs: number): void {
  delay(tx, queue, requireJob(queue, id, 'delayed').copy(), tx.now, delayMs);
}

export function changePriority(
  tx: Transaction,
  queue: QueueState,
  id: string,
  priority: number,
  isLifo: boolean,
): void {
  const job = requireJob(queue, id).copy();
  job.priority = priority;
  if (job.state === 'waiting' || job.state === 'prioritized') enqueue(tx, queue, job, isLifo);
  else tx.put(queue, job);
}

export function promote(tx: Transaction, queue: QueueState, id: string): void {
  endDelay(tx, queue, requireJob(queue, id, 'delayed'));
}

export interface RetryOptions {
  readonly isLifo: boolean;
  readonly resetsAttemptsMade: boolean;
  readonly resetsAttemptsStarted: boolean;
}

/** A copy of a finished job that is to run again. */
function reopen(tx: Transaction, queue: QueueState, finished: Job): JobRow {
  keepLastAttempt(tx, queue, finished);
  const job = finished.copy(
    finished.state === 'failed' ? { failedReason: undefined, cancellation: undefined } : undefined,
  );
  job.processedOn = undefined;
  if (finished.state === 'completed') job.result = undefined;
  onChildRetried(tx, { queue, job });
  return job;
}

export function retryFinished(
  tx: Transaction,
  queue: QueueState,
  id: string,
  state: Finished,
  options: RetryOptions,
): void {
  const job = reopen(tx, queue, requireJob(queue, id, state));
  if (options.resetsAttemptsMade) job.attemptsMade = 0;
  if (options.resetsAttemptsStarted) job.attemptsStarted = 0;
  wait(tx, queue, job, options.isLifo, state);
}

/**
 * Makes up to `maxCount` jobs ready that finished, or are due, at or before a time.
 * @returns whether there may be more
 */
export function moveToWaiting(
  tx: Transaction,
  queue: QueueState,
  state: Finished | 'delayed',
  untilMs: number,
  maxCount: number,
): boolean {
  const count = countOfStep(tx, maxCount);
  const jobs = queue.lists[state].upTo(untilMs, count);
  for (const found of jobs) {
    const job = state === 'delayed' ? found.copy() : reopen(tx, queue, found);
    place(tx, queue, job, 'waiting');
    emitWaiting(tx, queue, job, state);
  }
  return jobs.length >= count;
}
