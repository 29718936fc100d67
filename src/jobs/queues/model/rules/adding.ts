import { InvalidValueError } from '../../../../foundation/core/index.js';
import {
  assertWithin,
  type Job,
  type JobDetails,
  JobRow,
  type ParentLink,
  type QueueState,
  type RetentionAges,
  type Text,
  textOf,
  type Transaction,
} from '../state/index.js';
import { keyNote, releaseKeyOfFinished, setKey, SUCCESSORS } from './deduplication-keys.js';
import { find, keyOf, type Located, releaseIfReady, setChild } from './flows.js';
import { nextId, nextIds } from './job-ids.js';
import { bodyOf } from './job-view.js';
import { delay, place, placeNew } from './placement.js';
import { type Refusal, RefusedError } from './refused.error.js';
import { discard } from './removal.js';
import { freeExpiredIds } from './retention.js';

export interface Deduplication {
  readonly id: string;
  /** In milliseconds. Without it, the key lasts until its job finishes. */
  readonly ttl?: number | undefined;
  readonly extend?: boolean | undefined;
  readonly replace?: boolean | undefined;
  readonly reschedule?: boolean | undefined;
  readonly keepLastIfActive?: boolean | undefined;
}

export interface NewJob {
  /** Undefined for the queue's next number. */
  readonly id: string | undefined;
  readonly name: string;
  /** JSON. */
  readonly data: string;
  /** Stored for the client. The rules read only the other fields. */
  readonly options: object;
  readonly timestamp: number;
  readonly delay: number;
  readonly priority: number;
  readonly isLifo: boolean;
  readonly parent?: ParentLink | undefined;
  readonly waitsForChildren?: boolean | undefined;
  readonly deduplication?: Deduplication | undefined;
  readonly schedulerId?: string | undefined;
  /** The id of its group. */
  readonly group?: string | undefined;
}

type FlowNode = { readonly queue: string; readonly job: NewJob };
type NodeResult = { id: string } | { refusal: Refusal };

/** A job that waits for the active job of its deduplication key. The note's text is its body. */
export type Successor = readonly [
  id: string,
  name: string,
  delay: number,
  priority: number,
  isLifo: boolean,
  group: string | null,
];

/** Adds all jobs or none. @returns their ids. A duplicate has the id of the job that exists. */
export function addJobs(tx: Transaction, queue: QueueState, jobs: readonly NewJob[]): string[] {
  assertBulk(tx, jobs);
  if (jobs.length === 0) return [];
  freeExpiredIds(tx, queue, jobs, tx.limits.ages);
  // On Redis, a job with a custom id also uses up a number. Doing the same here makes the generated ids match Redis's.
  const idOf = nextIds(tx, queue, jobs.length);
  return jobs.map((job, index) => {
    const id = add(tx, queue, job.id ?? idOf(index), job);
    if (job.parent !== undefined) releaseIfReady(tx, tx.queue(job.parent.queue), job.parent.id);
    return id;
  });
}

/** Adds jobs to any queues, parents before their children. @returns each job's id, or why it was left out */
export function addFlow(tx: Transaction, _queue: QueueState, nodes: readonly FlowNode[]): NodeResult[] {
  return addNodes(tx, nodes, tx.limits.ages);
}

/** @param ages those of the connection that has made the call, which may have run later */
export function addNodes(tx: Transaction, nodes: readonly FlowNode[], ages: RetentionAges | undefined): NodeResult[] {
  assertBulk(
    tx,
    nodes.map(({ job }) => job),
  );
  // This comes first, because an old child would look needed by the new parent with the same id.
  for (const queue of new Set(nodes.map((node) => node.queue)))
    freeExpiredIds(
      tx,
      tx.queue(queue),
      nodes.flatMap((node) => (node.queue === queue ? node.job : [])),
      ages,
    );
  const results = nodes.map(({ queue, job }) => {
    try {
      const number = nextId(tx, tx.queue(queue));
      return { id: add(tx, tx.queue(queue), job.id ?? number, job) };
    } catch (error) {
      if (error instanceof RefusedError) return { refusal: error.refusal };
      throw error;
    }
  });
  // If the children existed before this call, they may all have completed. Their parent then has nothing to wait for.
  for (const [index, { job }] of nodes.entries())
    if (job.parent !== undefined && 'id' in (results[index] ?? {}))
      releaseIfReady(tx, tx.queue(job.parent.queue), job.parent.id);
  return results;
}

/** An add can be rejected after its caller has gone. The job is then stored as failed, so that the error is visible. */
export function addAsFailed(tx: Transaction, queue: QueueState, given: NewJob & { id: string }, reason: string): void {
  if (queue.jobs.has(given.id)) return;
  const job = newRow(tx, given.id, { ...given, parent: undefined, deduplication: undefined });
  tx.emit(queue, 'event', 'added', 'jobId', job.key, 'name', given.name);
  place(tx, queue, job.copy({ failedReason: textOf(reason) }), 'failed', tx.now);
  tx.emit(queue, 'event', 'failed', 'jobId', job.key, 'failedReason', reason);
}

function assertBulk({ limits }: Transaction, jobs: readonly NewJob[]): void {
  if (jobs.length === 1) return;
  assertWithin(limits, 'maxBulkJobs', jobs.length, 'the number of jobs in this call');
  const bytes = jobs.reduce((sum, { data }) => sum + Buffer.byteLength(data), 0);
  assertWithin(limits, 'maxBulkBytes', bytes, 'the size of the data in this call in bytes');
}

function add(tx: Transaction, queue: QueueState, id: string, given: NewJob): string {
  const { parent: link, deduplication } = given;
  const parent = find(tx, link);
  if (link !== undefined && parent === undefined) throw new RefusedError('missing-parent', keyOf(link.queue, link.id));
  const existing = queue.jobs.get(id);
  if (existing !== undefined) return addAgain(tx, { queue, job: existing }, link, parent);
  const keeper = deduplication === undefined ? undefined : deduplicate(tx, queue, id, given, deduplication);
  if (keeper !== undefined) return keeper;

  assertWithin(tx.limits, 'maxJobs', tx.state.jobCount + 1, 'the number of jobs');
  const job = newRow(tx, id, given, depthBelow(tx, parent));
  tx.emit(queue, 'event', 'added', 'jobId', id, 'name', given.name);
  if (given.waitsForChildren === true) {
    place(tx, queue, job, 'waiting-children', given.timestamp);
    tx.emit(queue, 'event', 'waiting-children', 'jobId', id);
  } else placeNew(tx, queue, job, given.isLifo);
  if (parent !== undefined) setChild(tx, parent, { queue, job }, 'pending');
  return id;
}

export function newRow(tx: Transaction, id: string, given: NewJob, depth?: number): JobRow {
  const { parent, schedulerId, deduplication } = given;
  const group = groupOf(given);
  const job = new JobRow(id, given.timestamp, bodyText(tx, given));
  job.priority = given.priority;
  job.delay = given.delay;
  const details: JobDetails = { parent, depth, schedulerId, deduplicationId: deduplication?.id, group };
  if ((parent ?? schedulerId ?? deduplication) !== undefined) job.details = details;
  else if (group !== undefined) job.details = { group };
  return job;
}

function groupOf({ group }: NewJob): string | undefined {
  if (group === undefined || (typeof group === 'string' && group !== '')) return group;
  throw new InvalidValueError('the id of a group', group, 'must be a string that is not empty');
}

function bodyText(tx: Transaction, { name, options, data }: NewJob): Text {
  const body = bodyOf(name, options, data);
  const text = textOf(body);
  if (typeof text === 'object' && text.bytes > tx.limits.maxDataBytes) {
    const dataBytes = Buffer.byteLength(data);
    tx.assertSize(dataBytes, "the job's data");
    tx.assertSize(text.bytes - dataBytes, "the job's name and options");
  }
  return text;
}

function depthBelow(tx: Transaction, parent: Located | undefined): number | undefined {
  if (parent === undefined) return undefined;
  const depth = (parent.job.details?.depth ?? 0) + 1;
  assertWithin(tx.limits, 'maxFlowDepth', depth + 1, 'the depth of the flow');
  return depth;
}

/** Handles an add whose id exists. That job stays as it is, except that a job without a parent can get one. */
function addAgain(tx: Transaction, child: Located, link: ParentLink | undefined, parent: Located | undefined): string {
  const { queue, job } = child;
  const former = find(tx, job.details?.parent);
  if (link !== undefined && parent !== undefined) {
    if (former !== undefined && (former.queue !== parent.queue || former.job.key !== parent.job.key))
      throw new RefusedError('other-parent', keyOf(link.queue, link.id));
    if (job.state === 'completed') setChild(tx, parent, child, 'processed', job.result);
    else setChild(tx, parent, child, 'pending');
    tx.put(queue, job.copy({ parent: link, depth: depthBelow(tx, parent) }));
  }
  tx.emit(queue, 'event', 'duplicated', 'jobId', job.key);
  return job.key;
}

/** @returns the id of the job that holds the key, or undefined if the new job is to be added */
function deduplicate(
  tx: Transaction,
  queue: QueueState,
  id: string,
  given: NewJob,
  { id: key, ttl = 0, extend, replace, reschedule, keepLastIfActive }: Deduplication,
): string | undefined {
  const expiresAt = ttl > 0 && keepLastIfActive !== true ? tx.now + ttl : undefined;
  const note = keyNote(tx, queue, key);
  if (note === undefined) {
    setKey(tx, queue, key, id, expiresAt);
    return undefined;
  }
  const keeper = queue.jobs.get(note.value);
  const emit = (kept: string, dropped: string): unknown =>
    tx.emit(queue, 'event', 'deduplicated', 'jobId', kept, 'deduplicationId', key, 'deduplicatedJobId', dropped);

  if (replace === true && keeper?.state === 'delayed') {
    discard(tx, queue, keeper);
    tx.emit(queue, 'event', 'removed', 'jobId', keeper.key, 'prev', 'delayed');
    emit(id, keeper.key);
    // Without a `ttl`, the key lasts until the new job finishes.
    const isRenewed = ttl <= 0 || (extend === true && expiresAt !== undefined);
    setKey(tx, queue, key, id, isRenewed ? expiresAt : note.score);
    return undefined;
  }
  if (keepLastIfActive === true && keeper?.state === 'active') {
    const value: Successor = [id, given.name, given.delay, given.priority, given.isLifo, groupOf(given) ?? null];
    tx.putNote(queue, SUCCESSORS, key, { value, text: bodyText(tx, given) });
    setKey(tx, queue, key, note.value);
  } else if (replace === true) return note.value;
  else if (extend === true && expiresAt !== undefined) setKey(tx, queue, key, note.value, expiresAt);
  emit(note.value, id);
  if (reschedule === true && keeper?.state === 'delayed') delay(tx, queue, keeper.copy(), given.timestamp, given.delay);
  return note.value;
}

/** Releases the key of a finished job, and adds the job that has waited for it. */
export function endDeduplication(tx: Transaction, queue: QueueState, finished: Job): void {
  const key = finished.details?.deduplicationId;
  if (key === undefined) return;
  releaseKeyOfFinished(tx, queue, key, finished.key);
  const note = queue.note<Successor>(SUCCESSORS, key);
  if (note?.text === undefined) return;
  // If another job holds the key now, that job's end adds the successor. The finished job itself may still hold it, if
  // the key has an expiry.
  const holder = keyNote(tx, queue, key)?.value;
  if (holder !== undefined && holder !== finished.key) return;
  tx.delete(queue, note);
  const [given, name, delayMs, priority, isLifo, group] = note.value;
  // As on Redis, every new job uses up a number.
  const number = nextId(tx, queue);
  const id = queue.jobs.has(given) ? number : given;
  const job = new JobRow(id, tx.now, note.text);
  job.priority = priority;
  job.delay = delayMs;
  job.details = { deduplicationId: key, group: group ?? undefined };
  setKey(tx, queue, key, id);
  tx.emit(queue, 'event', 'added', 'jobId', id, 'name', name);
  placeNew(tx, queue, job, isLifo);
}
