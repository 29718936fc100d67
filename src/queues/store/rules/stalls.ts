import type { Job, Lock, QueueState, StoreState, Transaction } from '../state/index.js';
import { recordAttempt } from './attempts.js';
import { emitWaiting, place } from './placement.js';
import { SCHEDULERS } from './scheduler-state.js';

const STALLED_TOO_OFTEN = 'job stalled more than allowable limit';
/** How long a job runs apart after one crash. Each further crash makes that ten times longer. */
const APART_MS = 10_000;
/** A job that was active in this many crashes in a row is blamed, even if it never ran alone. */
const MAX_SHARED_CRASHES = 5;
/** How long the locks of other processes last at least, after a store has opened. */
const RECONNECT_MS = 5_000;
/** An older lock gets no such time. Otherwise a series of short-lived stores would keep it for ever. */
const MAX_OUTAGE_MS = 300_000;

/*
 * A job that was active when its process ended is a suspect. Suspects run one at a time. After its second crash, a
 * suspect goes before all other jobs, and runs with none beside it. A crash counts as a stall only for a job that ran
 * alone, so the neighbours of a job that kills the process do not fail. The time apart is limited, since a job may be
 * slow or wait for another. So is the wait for a suspect to start, since its queue may have no worker.
 */

function crashesOf(job: Job): number {
  return job.details?.crashes ?? 0;
}

/** The active jobs that have a lock. */
function lockedJobs({ queues }: StoreState): { queue: QueueState; job: Job; lock: Lock }[] {
  return [...queues.values()].flatMap((queue) =>
    queue.lists.active.slice().flatMap((job) => (job.lock === undefined ? [] : [{ queue, job, lock: job.lock }])),
  );
}

/**
 * Ends the locks of the process that had the store before. Their jobs stall at the next check. Workers of other
 * processes could not renew their locks meanwhile, so they get the time to reconnect.
 */
export function recoverFromCrash(tx: Transaction): void {
  tx.fullState.suspectsTurnAt = tx.now;
  // Only a lock that was read from the log has no running time.
  const found = lockedJobs(tx.fullState).filter(({ lock }) => lock.expiresAtRunningMs === 0);
  const isAlone = found.filter(({ lock }) => !lock.isRemote).length === 1;
  for (const { queue, job, lock } of found) {
    if (lock.isRemote) {
      if (tx.now > lock.expiresAt + MAX_OUTAGE_MS) continue;
      const { expiresAtRunningMs } = tx.newLock(lock.token, Math.min(lock.durationMs, RECONNECT_MS));
      tx.put(queue, Object.assign(job.copy(), { lock: { ...lock, expiresAtRunningMs } }));
      continue;
    }
    const [crashes, stalls = 0] = [crashesOf(job) + 1, job.details?.stalls];
    const isBlamed = isAlone || crashes >= MAX_SHARED_CRASHES;
    const next = job.copy({ crashes, stalls: isBlamed ? Math.max(stalls + 1, crashes) : job.details?.stalls });
    next.lock = undefined;
    tx.put(queue, next);
  }
}

/** Keeps the next store from ending the locks of this process, whose workers go on as its clients. */
export function handOverLocks(tx: Transaction): void {
  for (const { queue, job, lock } of lockedJobs(tx.fullState))
    if (!lock.isRemote) tx.put(queue, Object.assign(job.copy(), { lock: { ...lock, isRemote: true } }));
}

/** Gives the next waiting suspect its turn. Call when an attempt has ended without a crash. */
export function endSuspicion(tx: Transaction, job: Job): void {
  if (crashesOf(job) > 1 && tx.database === undefined) tx.fullState.suspectsTurnAt = tx.now;
}

/** The suspect for which all other jobs wait, and until when they do. */
export function firstSuspect(state: StoreState, now: number): { job: Job; untilMs: number } | undefined {
  const { waitingSuspects, suspectsTurnAt } = state;
  const untilMs = suspectsTurnAt + APART_MS;
  if (waitingSuspects.size === 0 || now < suspectsTurnAt || now >= untilMs) return undefined;
  return { job: [...waitingSuspects].reduce((a, b) => (crashesOf(b) > crashesOf(a) ? b : a)), untilMs };
}

/** The times from which a suspect, and any other job, may start. */
export function apartUntil({ activeSuspects }: StoreState, now: number): { suspect: number; other: number } {
  const until = { suspect: 0, other: 0 };
  for (const job of activeSuspects) {
    const { processedOn = 0 } = job;
    // The clock has been set back.
    if (processedOn > now) continue;
    const endMs = processedOn + APART_MS * 10 ** (crashesOf(job) - 1);
    until.suspect = Math.max(until.suspect, endMs);
    if (crashesOf(job) > 1) until.other = Math.max(until.other, endMs);
  }
  return until;
}

/** Returns active jobs to the front of the queue. @returns their ids */
export function returnStalled(
  tx: Transaction,
  queue: QueueState,
  stalled: readonly Job[],
  maxStalls: number,
): string[] {
  // The last one ends up first.
  for (const job of stalled.toReversed().toSorted((a, b) => crashesOf(a) - crashesOf(b))) {
    const { schedulerId, deferredFailure } = job.details ?? {};
    // A crash has been counted already.
    const stalls = (job.details?.stalls ?? 0) + (job.lock === undefined || job.lock.isConverted === true ? 0 : 1);
    const isScheduled = schedulerId !== undefined && queue.note(SCHEDULERS, schedulerId) !== undefined;
    // As on Redis, a scheduler's job may stall any number of times. It may not kill the process for ever, though.
    const isKiller =
      job.lock === undefined ? crashesOf(job) > maxStalls : job.lock.isRemote && stalls > MAX_SHARED_CRASHES;
    const hasFailed = stalls > maxStalls && (!isScheduled || isKiller);
    const next = job.copy({ stalls, deferredFailure: hasFailed ? STALLED_TOO_OFTEN : deferredFailure });
    recordAttempt(tx, queue, job, 'stalled');
    place(tx, queue, next, 'waiting', 0, true);
    emitWaiting(tx, queue, next, 'active');
    tx.emit(queue, 'event', 'stalled', 'jobId', job.key);
  }
  return stalled.map(({ key }) => key);
}
