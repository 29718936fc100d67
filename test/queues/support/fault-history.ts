/* What the processes of a fault test have recorded, and the rules that it must obey. */

/** One attempt at a job. `attempt` is the job's `attemptsStarted`, which the store counts. */
interface Run {
  readonly node: string;
  readonly job: string;
  readonly attempt: number;
}

/** All processes append to one file, so an entry was written after every entry before it. */
export type Entry =
  /** Before an add. The jobs of a bulk or flow are stored together or not at all. */
  | { readonly kind: 'adding'; readonly node: string; readonly jobs: readonly string[] }
  /** `seen` is a job that a read has returned. */
  | { readonly kind: 'added' | 'seen'; readonly node: string; readonly job: string; readonly id: string }
  | { readonly kind: 'rejected' | 'error'; readonly node: string; readonly message: string }
  | { readonly kind: 'killed'; readonly node: string }
  | (Run & { readonly kind: 'started'; readonly id: string; readonly atMs: number; readonly lockedUntilMs: number })
  /** `renewing` and `ending` come before their calls, and the others after the response. An abort is an `ending`. */
  | (Run & { readonly kind: 'holding' | 'renewing' | 'lost' | 'ending' | 'retried' | 'finished' })
  | (Run & { readonly kind: 'renewed'; readonly lockedUntilMs: number });

/** A job as the store has it at the end. */
export interface StoredJob {
  readonly job: string;
  readonly id: string;
  readonly state: string;
  readonly attemptsStarted: number;
  readonly attemptsMade: number;
  /** The attempt that its result or its error names. */
  readonly finishedBy: number | undefined;
  readonly failedReason?: string | undefined;
}

/** A job's name ends with what its processor does. */
function expectedEndOf(job: string): { state: string; attemptsMade: number } {
  return {
    state: job.endsWith('.fails') ? 'failed' : 'completed',
    attemptsMade: /\.(retries|hangs)$/.test(job) ? 2 : 1,
  };
}

function byJob<Item extends object>(items: readonly Item[]): Map<string, Item[]> {
  const groups = new Map<string, Item[]>();
  for (const item of items) {
    if (!('job' in item)) continue;
    const job = item.job as string;
    groups.set(job, [...(groups.get(job) ?? []), item]);
  }
  return groups;
}

/** @returns a sentence for each broken rule */
export function violationsOf(history: readonly Entry[], stored: readonly StoredJob[]): string[] {
  const [entries, copies] = [byJob(history), byJob(stored)];
  return [
    ...addViolations(history, copies),
    ...stored.flatMap((job) => [...finishViolations(job, entries.get(job.job) ?? [])]),
    ...ownerViolations(history),
  ];
}

function* addViolations(history: readonly Entry[], copies: Map<string, StoredJob[]>): Generator<string> {
  const asked = new Set<string>();
  for (const entry of history) {
    if (entry.kind === 'adding') {
      for (const job of entry.jobs) asked.add(job);
      if (new Set(entry.jobs.map((job) => copies.has(job))).size > 1)
        yield `only a part of ${entry.jobs.join(', ')} is stored`;
    } else if (entry.kind === 'added' || entry.kind === 'seen' || entry.kind === 'started') {
      if (copies.get(entry.job)?.some(({ id }) => id === entry.id) !== true)
        yield `${entry.job} was ${entry.kind} with the id ${entry.id}, and is lost`;
    }
  }
  for (const [job, { length }] of copies) {
    if (length > 1) yield `${job} was added ${length} times`;
    if (!asked.has(job)) yield `${job} is stored, but nobody added it`;
  }
}

function* finishViolations(stored: StoredJob, entries: readonly Entry[]): Generator<string> {
  const { job, state, attemptsMade, attemptsStarted, finishedBy } = stored;
  const expected = expectedEndOf(job);
  const reason = stored.failedReason ? ` (${stored.failedReason})` : '';
  if (state !== expected.state) return yield `${job} is ${state}, not ${expected.state}${reason}`;
  if (attemptsMade !== expected.attemptsMade)
    yield `${job} has ended ${attemptsMade} attempts, not ${expected.attemptsMade}`;
  if (finishedBy !== attemptsStarted)
    yield `${job} has the outcome of attempt ${finishedBy}, but its last is ${attemptsStarted}`;
  const finishes = entries.flatMap((entry) => (entry.kind === 'finished' ? [entry.attempt] : []));
  if (finishes.length > 1) yield `${job} was finished ${finishes.length} times`;
  else if (finishes.some((attempt) => attempt !== finishedBy))
    yield `${job} was finished by attempt ${finishes[0]}, but has the outcome of attempt ${finishedBy}`;
  if (!entries.some((entry) => entry.kind === 'ending' && entry.attempt === finishedBy))
    yield `${job} is ${state}, but its attempt ${finishedBy} did not end`;
}

interface Owner extends Run {
  lockedUntilMs: number;
  isEnding: boolean;
  /** Whether a later attempt had started before this one's latest call of each kind. The two calls may overlap. */
  wasReplaced: { renewing: boolean; ending: boolean };
}

/**
 * A job may run in two places, since a frozen worker does not know what it has lost. Only one of them may be valid:
 * the job is not given away while its lock lasts, and the former owner can neither renew nor finish it afterwards.
 */
function* ownerViolations(history: readonly Entry[]): Generator<string> {
  const ownersOf = new Map<string, Owner[]>();
  // The locks of a directory's owner end with it.
  const killed = new Set<string>();
  for (const entry of history) {
    if (entry.kind === 'killed') killed.add(entry.node);
    if (!('attempt' in entry)) continue;
    const { job, attempt, node } = entry;
    const owners = ownersOf.get(job) ?? [];
    if (entry.kind === 'started') {
      for (const other of owners) {
        const isLocked = !other.isEnding && !killed.has(other.node) && entry.atMs < other.lockedUntilMs;
        if (other.attempt === attempt) yield `attempt ${attempt} of ${job} was given to ${other.node} and to ${node}`;
        else if (other.attempt < attempt && isLocked) yield `${node} got ${job} while ${other.node} had its lock`;
      }
      ownersOf.set(job, [...owners, { ...entry, isEnding: false, wasReplaced: { renewing: false, ending: false } }]);
      continue;
    }
    const owner = owners.find((each) => each.attempt === attempt && each.node === node);
    if (owner === undefined) yield `${node} has recorded "${entry.kind}" for ${job}, which it did not start`;
    else if (entry.kind === 'renewing' || entry.kind === 'ending') {
      owner.wasReplaced[entry.kind] = owners.some((other) => other.attempt > attempt);
      owner.isEnding ||= entry.kind === 'ending';
    } else if (entry.kind !== 'holding' && entry.kind !== 'lost') {
      const call = entry.kind === 'renewed' ? 'renewing' : 'ending';
      if (owner.wasReplaced[call]) yield `${node} ${entry.kind} ${job} after it had another owner`;
      if (entry.kind === 'renewed') owner.lockedUntilMs = entry.lockedUntilMs;
    }
  }
}
