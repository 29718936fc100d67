import {
  type FoundJob,
  QUEUE_JOB_STATES,
  type QueueJobState,
  type QueueView,
} from '../../../foundation/admin-api/index.js';
import type { SearchCursor } from '../../../jobs/queues/model/index.js';
import { jobSummaryOf, type OpenQueue } from '../queues/index.js';
import type { Read, Source } from './search-plan.js';

/** What one step of the store reads, unless the jobs are large. */
const STEP_JOBS = 250;

/** The lists are in the order of a job's life, so that one which moves on meanwhile is found in a later list. */
export function jobSourcesOf({ name, counts }: QueueView): Source[] {
  const first = QUEUE_JOB_STATES.findIndex((state) => counts[state] > 0);
  if (first < 0) return [];
  const mayFill = (state: QueueJobState): boolean => state === 'active' || isFinished(state);
  const states = QUEUE_JOB_STATES.slice(first).filter((state) => counts[state] > 0 || mayFill(state));
  return [{ kind: 'job-id', name, left: 0 }, ...states.map((kind) => ({ kind, name, left: counts[kind] }))];
}

/** @param state undefined to look the text up as an id */
export async function readJobs(
  source: Source,
  state: QueueJobState | undefined,
  { call, name }: OpenQueue,
  text: string,
): Promise<Read<FoundJob>> {
  const filter =
    state === undefined ? { id: text } : { state, text, ignoresCase: true, isLastFirst: true, orInName: true };
  const { items: jobs, next } = await call(
    'searchJobs',
    name,
    filter,
    STEP_JOBS,
    source.position as SearchCursor | undefined,
  );
  const items = jobs
    .map((found) => ({ ...jobSummaryOf(found), byName: found.byName }))
    .filter(({ id }) => state === undefined || id !== text)
    .map((job): FoundJob => ({
      kind: 'job',
      at: isFinished(job.state) ? job.finishedAt : job.addedAt,
      queue: source.name,
      id: job.id,
      event: job.name,
      state: job.state,
      error: job.state === 'completed' ? undefined : job.failedReason,
      preview: job.data,
      byName: job.byName,
    }));
  const count = next === undefined ? source.left : Math.min(source.left, STEP_JOBS);
  // The score of a finished job is the time at which it finished.
  const [, reachedMs] = next ?? [];
  return { items, count, bytes: 0, rest: next && { ...source, left: source.left - count, position: next, reachedMs } };
}

function isFinished(state: QueueJobState): boolean {
  return state === 'completed' || state === 'failed';
}
