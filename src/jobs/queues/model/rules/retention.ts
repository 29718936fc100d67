import { areTimersFake, GAP_GRACE_MS, UNUSUAL_GAP_MS } from '../../../../foundation/common/async/index.js';
import { clockDoubtMs } from '../retention-clock.js';
import type { Job, Loaded, Position, QueueState, RetentionAges, Transaction } from '../state/index.js';
import { ALL_QUEUES } from './erasing.js';
import { find, stateOfChild } from './flows.js';
import { headOf, type JobView, withViewOrStandIn } from './job-view.js';
import type { Finished } from './metrics.js';
import { discard } from './removal.js';

/*
 * A connection's `removeOnComplete` and `removeOnFail`, applied while no job finishes. Workers store the rules in their
 * queue, because only they know whether an option of their own replaces them. A job's own option is in its body, and
 * loading that in a write holds up its queue. So a read selects the expired jobs, and a write removes them.
 */

const RETENTION = 'retention';
export const FINISHED_STATES = ['completed', 'failed'] as const;
export const REMOVAL_OPTIONS = { completed: 'removeOnComplete', failed: 'removeOnFail' } as const;
/** The most jobs of one step. */
export const MAX_EXPIRED_JOBS = 250;
const STEP_BYTES = 1024 * 1024;
const MS_PER_SECOND = 1_000;

export type RetentionRule = {
  readonly count?: number | undefined;
  /** In seconds. */
  readonly age?: number | undefined;
  /** A worker with its own option may have finished the jobs up to this time, so they stay. */
  readonly sparedUntil?: number | undefined;
  /** When the worker started. In a stored rule, that is the newest worker that has changed it. */
  readonly since?: number | undefined;
};
/** `confirmedAt` is when a worker has last stored the rule's age during a long gap. */
type StoredRule = RetentionRule & { readonly confirmedAt?: number | undefined };
export type RetentionRules = Readonly<Record<Finished, RetentionRule>>;

/** The completed or the failed jobs of a queue that has a rule for them. */
export interface RetainedList {
  readonly queue: string;
  readonly state: Finished;
  readonly hasExpired: boolean;
  /** The time until the next job reaches the age. */
  readonly nextInMs: number | undefined;
  /** If the rule has an age: when the queue's last job finished, apart from those of the last hour. Since 0.7.0. */
  readonly quietSince?: number | undefined;
}

export type ExpiredJob = readonly [id: string, seq: number];

export interface ExpiredStep {
  readonly jobs: readonly ExpiredJob[];
  /** The last job that was looked at. Undefined if none was left. */
  readonly last: Position | undefined;
  readonly isDone: boolean;
  /**
   * The rule's age, and when the jobs finished that only this age removes. Those are the last of `jobs`. The caller
   * checks them against its own clock. Since 0.7.0.
   */
  readonly aged?: { readonly age: number; readonly finishedOn: readonly number[] } | undefined;
}

export function removesJobs({ count, age }: RetentionRule): boolean {
  return (count ?? age) !== undefined;
}

function storedRuleOf(queue: QueueState, state: Finished): StoredRule {
  return queue.note<StoredRule>(RETENTION, state)?.value ?? {};
}

/**
 * Writes only what has changed, except in a long gap. Jobs that have been spared stay so. An older worker can only
 * relax the rule: either a deploy is about to replace it, or the newer worker has been rolled back.
 */
export function setRetention(tx: Transaction, queue: QueueState, rules: RetentionRules): void {
  for (const state of FINISHED_STATES) {
    const stored = storedRuleOf(queue, state);
    const isOlder = (rules[state].since ?? 0) < (stored.since ?? 0);
    const { count, age, since } = isOlder ? ruleOf(queue, state, rules) : rules[state];
    const sparedUntil = Math.max(stored.sparedUntil ?? 0, rules[state].sparedUntil ?? 0) || undefined;
    const hasChanged = count !== stored.count || age !== stored.age || sparedUntil !== stored.sparedUntil;
    const confirmedAt = age !== undefined && isInGap(tx, queue) ? tx.now : undefined;
    // A confirmation keeps `since`. If the clock is ahead, every later worker would otherwise count as an older one.
    const value = hasChanged ? { count, age, sparedUntil, since, confirmedAt } : { ...stored, confirmedAt };
    if (hasChanged || confirmedAt !== undefined) tx.putNote(queue, RETENTION, state, { value });
  }
}

/** The stored rule may be from before a deploy, so a caller with rules of its own removes only what both remove. */
function ruleOf(queue: QueueState, state: Finished, ofCaller: RetentionRules | undefined): RetentionRule {
  const stored = storedRuleOf(queue, state);
  if (ofCaller === undefined) return stored;
  const { count, age } = ofCaller[state];
  return { ...stored, count: laxerOf(stored.count, count), age: laxerOf(stored.age, age) };
}

function laxerOf(a: number | undefined, b: number | undefined): number | undefined {
  return a === undefined || b === undefined ? undefined : Math.max(a, b);
}

function endOf(score: number): Position {
  return { score, seq: Infinity };
}

function exceedsCount(list: QueueState['lists'][Finished], count: number = Infinity): (job: Job) => boolean {
  const [newestExtra] = count < Infinity && list.size > count ? list.range(count, count, false) : [];
  return ({ score, seq }) => newestExtra !== undefined && (score - newestExtra.score || seq - newestExtra.seq) <= 0;
}

/** Jobs of the last grace period do not count. A restart therefore neither ends it nor extends it for ever. */
function lastFinishBeforeGrace(tx: Transaction, { lists }: QueueState): number | undefined {
  const last = FINISHED_STATES.flatMap((state) => lists[state].before(endOf(tx.now - GAP_GRACE_MS), 1));
  return last.length === 0 ? undefined : Math.max(...last.map(({ score }) => score));
}

function isInGap(tx: Transaction, queue: QueueState): boolean {
  return tx.now - (lastFinishBeforeGrace(tx, queue) ?? tx.now) > UNUSUAL_GAP_MS;
}

/** The next jobs that exceed the rule's age or count. */
function beyondRule(
  tx: Transaction,
  list: QueueState['lists'][Finished],
  { count, age = Infinity, sparedUntil = 0 }: RetentionRule,
  after: Position | undefined,
  maxCount: number,
): Job[] {
  const isExtra = exceedsCount(list, count);
  const start = after !== undefined && after.score > sparedUntil ? after : endOf(sparedUntil);
  return list.after(start, maxCount).filter((job) => job.score <= tx.now - age * MS_PER_SECOND || isExtra(job));
}

/** @param given a queue, or {@link ALL_QUEUES} */
export function listRetained(tx: Transaction, given: QueueState, ofCaller?: RetentionRules): RetainedList[] {
  const found: RetainedList[] = [];
  for (const queue of given.name === ALL_QUEUES ? tx.state.allQueues() : [given])
    for (const state of FINISHED_STATES) {
      const rule = ruleOf(queue, state, ofCaller);
      if (!removesJobs(rule)) continue;
      const list = queue.lists[state];
      const hasExpired = beyondRule(tx, list, rule, undefined, 1).length > 0;
      const expiredUntil = tx.now - (rule.age ?? 0) * MS_PER_SECOND;
      const [next] = rule.age === undefined ? [] : list.after(endOf(expiredUntil), 1);
      const quietSince = rule.age === undefined ? undefined : lastFinishBeforeGrace(tx, queue);
      found.push({ queue: queue.name, state, hasExpired, nextInMs: next && next.score - expiredUntil, quietSince });
    }
  return found;
}

/** Without its failed child, a parent would run as if nothing had failed. It may also read its other children. */
function isNeededByParent(tx: Transaction, queue: QueueState, job: Job): boolean {
  const parent = find(tx, job.details?.parent);
  if (parent === undefined || parent.job.state === 'completed') return false;
  return parent.job.state !== 'failed' || stateOfChild(parent, { queue, job }) === 'pending';
}

/** The job with this id, if it is past its rule's age and only a long gap has kept it. */
function keptByGap(tx: Transaction, queue: QueueState, id: string | undefined, ages?: RetentionAges): Job | undefined {
  const job = id === undefined ? undefined : queue.jobs.get(id);
  if (job?.state !== 'completed' && job?.state !== 'failed') return undefined;
  // Nothing is swept under fake timers, so nothing is held back either.
  if (areTimersFake()) return undefined;
  const { age: storedAge, sparedUntil = 0, confirmedAt = 0 } = storedRuleOf(queue, job.state);
  if (storedAge === undefined || job.score <= sparedUntil || !isInGap(tx, queue)) return undefined;
  // Unless a worker has used the rule since the job expired, it may be from before a deploy.
  const isConfirmed = job.score + storedAge * MS_PER_SECOND <= confirmedAt;
  const age = laxerOf(storedAge, ages?.[job.state] ?? (isConfirmed ? storedAge : undefined));
  if (age === undefined) return undefined;
  // A jump that this process has seen is no downtime.
  return job.score <= tx.now - clockDoubtMs(age) - age * MS_PER_SECOND ? job : undefined;
}

/**
 * After a long gap, the sweep keeps expired jobs for a while, because the clock may be ahead. Such a job must not make
 * a new job with its id a duplicate, which would lose that one for good. So the add removes it, if the sweep would.
 */
export function freeExpiredIds(
  tx: Transaction,
  queue: QueueState,
  added: readonly { readonly id: string | undefined }[],
  ages: RetentionAges | undefined,
): void {
  const jobs = added.flatMap(({ id }) => keptByGap(tx, queue, id, ages) ?? []);
  if (jobs.length === 0) return;
  const keyOf = ({ key, seq }: Job): string => JSON.stringify([queue.name, key, seq]);
  for (const state of FINISHED_STATES) {
    const ofState = jobs.filter((job) => job.state === state);
    const bodies = new Map(ofState.map((job) => [keyOf(job), job.body]));
    const hasNoOption = (body: Loaded): boolean =>
      typeof body === 'string' && (headOf(body)[1][REMOVAL_OPTIONS[state]] ?? null) === null;
    const free = tx.testTexts(queue.name, bodies, hasNoOption);
    const expired = ofState.filter((job) => free.has(keyOf(job))).map(({ key, seq }): ExpiredJob => [key, seq]);
    removeExpired(tx, queue, state, expired);
  }
}

/** The view of a finished job has a deferred failure if its options could not be read. */
function mayHaveOwnOption({ options, deferredFailure }: JobView, state: Finished): boolean {
  return (options[REMOVAL_OPTIONS[state]] ?? deferredFailure) !== undefined;
}

/** One step of the search for the jobs that the rule removes. It may find none and still not be the last. */
export function selectExpired(
  tx: Transaction,
  queue: QueueState,
  state: Finished,
  ofCaller?: RetentionRules,
  after?: Position,
): Promise<ExpiredStep> {
  const rule = ruleOf(queue, state, ofCaller);
  const isExtra = exceedsCount(queue.lists[state], rule.count);
  const page = beyondRule(tx, queue.lists[state], rule, after, MAX_EXPIRED_JOBS);
  let last: Position | undefined;
  let bytes = 0;
  const candidates: Job[] = [];
  for (const job of page) {
    last = { score: job.score, seq: job.seq };
    if (!isNeededByParent(tx, queue, job)) candidates.push(job);
    for (const text of job.storedTexts()) bytes += text.bytes;
    if (bytes >= STEP_BYTES) break;
  }
  const select = async (job: Job): Promise<Job[]> =>
    withViewOrStandIn(tx, job, (view): Job[] => (mayHaveOwnOption(view, state) ? [] : [job]));
  const isDone = page.length < MAX_EXPIRED_JOBS && bytes < STEP_BYTES;
  return Promise.all(candidates.map(select)).then((selected) => {
    const jobs = selected.flat();
    const finishedOn = jobs.filter((job) => !isExtra(job)).map(({ score }) => score);
    const aged = rule.age === undefined ? undefined : { age: rule.age, finishedOn };
    return { jobs: jobs.map(({ key, seq }): ExpiredJob => [key, seq]), last, isDone, aged };
  });
}

/** A job that has been retried or replaced since its selection has another `seq`. @returns how many were removed */
export function removeExpired(
  tx: Transaction,
  queue: QueueState,
  state: Finished,
  jobs: readonly ExpiredJob[],
): number {
  let count = 0;
  for (const [id, seq] of jobs) {
    const job = queue.jobs.get(id);
    if (job?.state !== state || job.seq !== seq || isNeededByParent(tx, queue, job)) continue;
    discard(tx, queue, job);
    count += 1;
  }
  return count;
}
