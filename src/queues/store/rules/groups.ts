import { InvalidValueError } from '../../../core/index.js';
import {
  GROUP_LIMITS,
  GROUP_WINDOWS,
  type GroupIndex,
  type GroupLimits,
  type Job,
  type JobGroup,
  type QueueState,
  type Transaction,
  TURNS,
  UNGROUPED,
} from '../state/index.js';

/** More than the one window that a take can open, so ended windows cannot pile up. */
const SWEEP_MAX_WINDOWS = 100;

function assertPositiveInteger(value: unknown, what: string): void {
  if (!Number.isSafeInteger(value) || (value as number) < 1)
    throw new InvalidValueError(what, value, 'must be a positive integer');
}

function assertFields(value: unknown, what: string, names: readonly string[]): void {
  const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
  if (!isObject || Object.keys(value).some((name) => !names.includes(name)))
    throw new InvalidValueError(what, value, `must be an object with no other fields than ${names.join(' and ')}`);
}

/** Replaces both limits. Active jobs continue, also above a new limit. */
export function setGroupLimits(tx: Transaction, queue: QueueState, limits: GroupLimits): void {
  assertFields(limits, 'the limits of groups', ['concurrency', 'rate']);
  const { concurrency, rate } = limits;
  if (concurrency !== undefined) assertPositiveInteger(concurrency, 'the concurrency of groups');
  if (rate !== undefined) {
    assertFields(rate, 'the rate of groups', ['max', 'duration']);
    assertPositiveInteger(rate.max, 'rate.max of groups');
    assertPositiveInteger(rate.duration, 'rate.duration of groups');
  }
  const value = { concurrency, rate: rate && { max: rate.max, duration: rate.duration } };
  // An application sets its limits at each start, and a change visits every group.
  if (JSON.stringify(value) === JSON.stringify(getGroupLimits(tx, queue))) return;
  if (concurrency === undefined && rate === undefined) tx.delete(queue, queue.note(GROUP_LIMITS, ''));
  else tx.putNote(queue, GROUP_LIMITS, '', { value });
}

export function getGroupLimits(_tx: Transaction, queue: QueueState): GroupLimits {
  return structuredClone(queue.note<GroupLimits>(GROUP_LIMITS, '')?.value ?? {});
}

/** Call after a job has changed its state or gone. A group has a turn for as long as it has waiting jobs. */
export function updateTurn(tx: Transaction, queue: QueueState, job: Job): void {
  const id = job.details?.group;
  // The database finds the groups among the rows that it writes.
  if (id === undefined || tx.database !== undefined) return;
  const group = queue.groups?.byId.get(id);
  if (group?.next === undefined) tx.delete(queue, queue.note(TURNS, id));
  else if (group.turn === undefined) tx.putNote(queue, TURNS, id, { value: 0 });
}

/** Call after a job has become active. Its group goes last, and the start counts against the group's rate. */
export function endTurn(tx: Transaction, queue: QueueState, groups: GroupIndex, job: Job): void {
  const id = job.details?.group ?? UNGROUPED;
  const hasTurn = id === UNGROUPED ? groups.waitingCount > 0 : groups.byId.get(id)?.next !== undefined;
  if (hasTurn) tx.putNote(queue, TURNS, id, { value: 0 });
  const { rate } = groups.limits;
  if (rate === undefined || id === UNGROUPED) return;
  const window = queue.note<number>(GROUP_WINDOWS, id);
  const { score, value } =
    window !== undefined && window.score > tx.now ? window : { score: tx.now + rate.duration, value: 0 };
  tx.putNote(queue, GROUP_WINDOWS, id, { score, value: value + 1 });
}

/** Deletes the windows that have ended, which opens their groups. */
export function endWindows(tx: Transaction, queue: QueueState): void {
  const { rows } = queue.table<number>(GROUP_WINDOWS);
  if (rows.size === 0) return;
  const latestEnd = tx.now + (queue.note<GroupLimits>(GROUP_LIMITS, '')?.value.rate?.duration ?? 0);
  // Such a window is left from a clock that was ahead, or from a longer duration.
  for (let left = SWEEP_MAX_WINDOWS, { last } = rows; left > 0 && last !== undefined; left -= 1, { last } = rows) {
    if (last.score <= latestEnd) break;
    tx.putNote(queue, GROUP_WINDOWS, last.key, { score: latestEnd, value: last.value });
  }
  for (const ended of rows.upTo(tx.now, SWEEP_MAX_WINDOWS)) tx.delete(queue, ended);
}

/** The time at which the end of a window may let a waiting job start. */
export function nextWindowEnd(queue: QueueState): number {
  return (queue.groups?.waitingCount ?? 0) === 0
    ? Infinity
    : (queue.table(GROUP_WINDOWS).rows.first?.score ?? Infinity);
}

/** Whether the limits of a waiting job's group let it start. */
export function isGroupOpen({ groups }: QueueState, job: Job): boolean {
  return groups === undefined || groups.byId.get(job.details?.group ?? UNGROUPED)?.isOpen === true;
}

/** The first job in the order of turns that passes the test. A group that keeps its order offers only its next job. */
export function firstInTurn({ open, limits }: GroupIndex, test: (job: Job) => boolean): Job | undefined {
  const offerOf = (group: JobGroup): Job | undefined => {
    if (group.id === UNGROUPED || limits.concurrency !== 1) return group.find(test);
    return test(group.next as Job) ? group.next : undefined;
  };
  const [group] = open.filter((each) => offerOf(each) !== undefined, 1);
  return group && offerOf(group);
}
