import { errorPatternOf } from '../../../../foundation/core/index.js';
import { contentMatcher } from '../../../../foundation/core/index.js';
import {
  type Job,
  JOB_STATES,
  type JobState,
  type Position,
  type QueueState,
  type Transaction,
} from '../state/index.js';
import { cancel } from './cancelling.js';
import { promote, retryFinished } from './editing.js';
import { isGone, type JobView, withViewOrStandIn } from './job-view.js';
import { type Refusal, RefusedError, requireJob } from './refused.error.js';
import { remove } from './removal.js';

/*
 * The searches and bulk actions of operators. One call does a bounded step, so that the calls of workers run between
 * two steps.
 */

const STEP_ROWS = 2_000;
const STEP_JOBS = 250;
const STEP_BYTES = 1024 * 1024;
const PREVIEW_LENGTH = 200;

export interface JobFilter {
  readonly state?: JobState | undefined;
  readonly name?: string | undefined;
  readonly text?: string | undefined;
  /** Only failed jobs with this result of {@link errorPatternOf}. */
  readonly error?: string | undefined;
  readonly since?: number | undefined;
  readonly until?: number | undefined;
}

/** The owner of a directory ignores `ignoresCase` and `isLastFirst` before 0.7.0, and `orInName` before 0.8.0. */
interface SearchFilter extends JobFilter {
  readonly id?: string | undefined;
  readonly ignoresCase?: boolean | undefined;
  /** Also reads the lists of unfinished jobs from their ends. */
  readonly isLastFirst?: boolean | undefined;
  /** `text` may also be a part of the job's name, in any case. */
  readonly orInName?: boolean | undefined;
}

/**
 * The position of the last job that was looked at, and the store's counter when the search began. A job that is placed
 * later is not found. So a search ends on a busy queue, and a job that fails again is not retried twice.
 */
export type SearchCursor = readonly [state: number, score: number, seq: number, maxSeq: number];

/** A job as it was found. Its `seq` changes whenever it moves. */
export type JobVersion = readonly [id: string, seq?: number];

export interface FoundJob {
  readonly view: JobView;
  readonly dueAt: number | undefined;
  /** Of a failed job that a search has found. */
  readonly errorPattern?: string | undefined;
  /** Set if only `orInName` has found it. */
  readonly byName?: true | undefined;
}

export interface SearchStep<Item> {
  readonly items: readonly Item[];
  readonly next: SearchCursor | undefined;
}

function positionOf([, score, seq]: SearchCursor): Position {
  return { score, seq };
}

/** A job with a higher `seq` was placed after the search began. */
function maxSeqOf(tx: Transaction, queue: QueueState, cursor: SearchCursor | undefined): number {
  const [, , , maxSeq] = cursor ?? [];
  return maxSeq ?? tx.state.positionOf(queue)[1];
}

/** Finished jobs come newest first. */
function rowsAfter(
  queue: QueueState,
  state: JobState,
  position: Position | undefined,
  count: number,
  isLastFirst: boolean,
): Job[] {
  const list = queue.lists[state];
  return isLastFirst || state === 'completed' || state === 'failed'
    ? list.before(position, count)
    : list.after(position, count);
}

/** The next jobs that match as far as their rows can tell. */
function candidatesOf(
  tx: Transaction,
  queue: QueueState,
  {
    error,
    state: wanted = error === undefined ? undefined : 'failed',
    since = -Infinity,
    until = Infinity,
    isLastFirst = false,
  }: SearchFilter,
  cursor: SearchCursor | undefined,
  [maxJobs, maxBytes]: readonly [number, number],
): SearchStep<Job> {
  const maxSeq = maxSeqOf(tx, queue, cursor);
  const [firstState = 0] = cursor ?? [];
  const items: Job[] = [];
  let rows = 0;
  let bytes = 0;
  for (const [index, state] of JOB_STATES.entries()) {
    if ((wanted ?? state) !== state || index < firstState) continue;
    const position = cursor && index === firstState ? positionOf(cursor) : undefined;
    for (const job of rowsAfter(queue, state, position, STEP_ROWS - rows, isLastFirst)) {
      if (Math.abs(job.seq) <= maxSeq && job.timestamp >= since && job.timestamp < until) {
        items.push(job);
        for (const text of job.storedTexts()) bytes += text.bytes;
      }
      rows += 1;
      if (rows === STEP_ROWS || items.length >= maxJobs || bytes >= maxBytes)
        return { items, next: [index, job.score, job.seq, maxSeq] };
    }
  }
  return { items, next: undefined };
}

function needsTexts({ name, text, error }: JobFilter): boolean {
  return (name ?? text ?? error) !== undefined;
}

function patternOf({ state, failedReason }: JobView): string | undefined {
  return state === 'failed' ? errorPatternOf(failedReason) : undefined;
}

function matcherOf({ error, name, text, ignoresCase = false, orInName }: SearchFilter): (view: JobView) => boolean {
  // Case matters by default, because the same filter selects the jobs that a script removes.
  const hasText = text === undefined ? undefined : contentMatcher(text, { ignoresCase });
  const inName = orInName === true ? text?.toLowerCase() : undefined;
  return (view) =>
    (error === undefined || patternOf(view) === error) &&
    (name === undefined || view.name === name) &&
    (hasText === undefined || hasText(view.data) || (inName !== undefined && view.name.toLowerCase().includes(inName)));
}

export function dueAtOf(job: Job): number | undefined {
  return job.state === 'delayed' ? job.score : undefined;
}

function previewOf(job: Job, view: JobView): FoundJob {
  // The text is copied, because a slice would keep all of it in memory.
  const cut = (text: string): string => Buffer.from(text.slice(0, PREVIEW_LENGTH)).toString();
  const texts = { data: cut(view.data), failedReason: view.failedReason && cut(view.failedReason) };
  const omitted = { progress: undefined, result: undefined, stacktrace: undefined };
  return { view: { ...view, ...texts, ...omitted }, dueAt: dueAtOf(job), errorPattern: patternOf(view) };
}

async function matching<Item>(
  tx: Transaction,
  jobs: readonly Job[],
  filter: JobFilter,
  itemOf: (job: Job, view: JobView) => Item,
): Promise<Item[]> {
  const matches = matcherOf(filter);
  const read = (job: Job): Promise<Item[]> =>
    Promise.resolve(withViewOrStandIn(tx, job, (view) => (!isGone(view) && matches(view) ? [itemOf(job, view)] : [])));
  return (await Promise.all(jobs.map(read))).flat();
}

/** One step of a search. It may find nothing and still have a `next`. */
export async function searchJobs(
  tx: Transaction,
  queue: QueueState,
  filter: SearchFilter,
  maxCount: number,
  cursor?: SearchCursor,
): Promise<SearchStep<FoundJob>> {
  if (filter.id !== undefined) {
    const { id, state, since = -Infinity, until = Infinity } = filter;
    const job = queue.jobs.get(id);
    const isCandidate = job !== undefined && (state ?? job.state) === job.state;
    const jobs = isCandidate && job.timestamp >= since && job.timestamp < until ? [job] : [];
    return { items: await matching(tx, jobs, filter, previewOf), next: undefined };
  }
  const maxJobs = needsTexts(filter) ? STEP_JOBS : Math.min(maxCount, STEP_JOBS);
  const maxSeq = maxSeqOf(tx, queue, cursor);
  const { items: jobs, next } = candidatesOf(tx, queue, filter, cursor, [maxJobs, STEP_BYTES]);
  const matchesData = filter.orInName === true ? matcherOf({ ...filter, orInName: false }) : () => true;
  const found = await matching(tx, jobs, filter, (job, view) => ({
    job,
    preview: { ...previewOf(job, view), ...(!matchesData(view) && { byName: true as const }) },
  }));
  const last = found.length > maxCount ? found[maxCount - 1]?.job : undefined;
  return {
    items: found.slice(0, maxCount).map(({ preview }) => preview),
    next: last === undefined ? next : [JOB_STATES.indexOf(last.state), last.score, last.seq, maxSeq],
  };
}

/** Like {@link searchJobs}, for an action. It reads no text unless the filter needs it. */
export async function selectJobs(
  tx: Transaction,
  queue: QueueState,
  filter: JobFilter,
  cursor?: SearchCursor,
): Promise<SearchStep<JobVersion>> {
  const readsTexts = needsTexts(filter);
  const { items, next } = candidatesOf(tx, queue, filter, cursor, [STEP_JOBS, readsTexts ? STEP_BYTES : Infinity]);
  const versionOf = ({ key, seq }: Job): JobVersion => [key, seq];
  return { items: readsTexts ? await matching(tx, items, filter, versionOf) : items.map(versionOf), next };
}

export type JobAction = 'retry' | 'promote' | 'cancel' | 'remove';
export type Skipped = readonly [id: string, reason: Refusal | 'moved' | 'locked'];

const AS_IN_BULLMQ = { isLifo: false, resetsAttemptsMade: false, resetsAttemptsStarted: false };

/** Each throws a {@link RefusedError} before it changes anything. */
const ACTIONS: Record<JobAction, (tx: Transaction, queue: QueueState, job: Job) => unknown> = {
  retry: (tx, queue, { key, state }) =>
    retryFinished(tx, queue, key, state === 'completed' ? state : 'failed', AS_IN_BULLMQ),
  promote: (tx, queue, { key }) => promote(tx, queue, key),
  cancel: (tx, queue, { key }) => cancel(tx, queue, requireJob(queue, key, 'active').key),
  // The operator has confirmed the removal of a certain number of jobs, so their children are not removed with them.
  remove: (tx, queue, { key }) => remove(tx, queue, key, false),
};

/** @returns the jobs that were left as they are */
export function actOnJobs(
  tx: Transaction,
  queue: QueueState,
  action: JobAction,
  jobs: readonly JobVersion[],
): Skipped[] {
  return jobs.flatMap(([id, seq]): Skipped[] => {
    try {
      const job = requireJob(queue, id);
      if (seq !== undefined && seq !== job.seq) return [[id, 'moved']];
      if (action === 'remove' && tx.isValid(job.lock)) return [[id, 'locked']];
      ACTIONS[action](tx, queue, job);
      return [];
    } catch (error) {
      if (error instanceof RefusedError) return [[id, error.refusal]];
      throw error;
    }
  });
}

/** A removal may take more of a full disk's reserve than the other actions, so it is a separate operation. */
export function removeJobs(tx: Transaction, queue: QueueState, jobs: readonly JobVersion[]): Skipped[] {
  return actOnJobs(tx, queue, 'remove', jobs);
}
