import type { LogEntry } from '../../../core/index.js';
import { offsetsOf, Replay } from '../log/index.js';
import { JOB_STATES, JobRow, type JobState, type Row, STORE_QUEUE, type StoredText } from '../state/index.js';

const MAX_LISTED_JOBS = 1000;

export interface AffectedJob {
  /** With its prefix, as in `bull:mail`. */
  readonly queue: string;
  readonly id: string;
  readonly state: JobState;
  /** A job without its data fails when a worker takes it. `details` are its progress, logs, errors and the like. */
  readonly lost: readonly ('data' | 'result' | 'details')[];
}

/** What the damaged entries of the log cost. */
export interface JobDamage {
  /** The jobs that remain, including the affected ones. */
  readonly jobCount: number;
  readonly affectedCount: number;
  /** The first {@link MAX_LISTED_JOBS}. */
  readonly affected: readonly AffectedJob[];
  /** The queues that have lost events, or the template of a job scheduler. */
  readonly affectedQueues: readonly string[];
  /** Where both copies of a record are damaged. The jobs that it changed are unknown. */
  readonly lostChangesAt: readonly number[];
}

/** What the log holds. */
export interface JobCensus {
  readonly queueCount: number;
  /** The jobs of all queues, by state. */
  readonly counts: Readonly<Record<JobState, number>>;
}

/**
 * Replays the log as a store would, and changes nothing.
 * @param entries all of them, in order; the payloads must stay valid
 * @throws {MmmqError} CORRUPT if a newer version has written the log
 */
export async function inspectJobs(
  firstOffset: number,
  entries: AsyncIterator<LogEntry>,
): Promise<{ readonly census: JobCensus; readonly damage: JobDamage }> {
  const corrupt = new Set<number>();
  const lostChangesAt: number[] = [];
  let next = await entries.next();
  const log = {
    firstOffset,
    nextOffset: firstOffset + (next.done === true ? 0 : 1),
    read: async (): Promise<LogEntry[]> => {
      const entry = next.value as LogEntry;
      if (entry.payload === undefined) corrupt.add(entry.offset);
      next = await entries.next();
      if (next.done !== true) log.nextOffset += 1;
      return [entry];
    },
  };
  const onLoss = (): void => void lostChangesAt.push(replay.lostAt as number);
  const replay: Replay = new Replay(log, { warn: () => undefined, error: onLoss });
  await replay.readOn();

  const isLost = (text: StoredText): boolean =>
    offsetsOf(text).some((offset) => corrupt.has(offset) || offset < firstOffset || offset >= log.nextOffset);
  const affected: AffectedJob[] = [];
  const affectedQueues = new Set<string>();
  let [jobCount, affectedCount] = [0, 0];
  for (const queue of replay.state.queues.values()) {
    const lostOfJobs = new Map<JobRow, Set<AffectedJob['lost'][number]>>();
    queue.forEachRow((row) => {
      for (const text of row.storedTexts().filter(isLost)) {
        const job = row instanceof JobRow ? row : (queue.jobs.get(row.owner) as JobRow | undefined);
        if (job === undefined) affectedQueues.add(queue.name);
        else lostOfJobs.set(job, (lostOfJobs.get(job) ?? new Set()).add(partOf(row, text)));
      }
    });
    jobCount += queue.jobs.size;
    affectedCount += lostOfJobs.size;
    for (const [{ key, state }, lost] of lostOfJobs)
      if (affected.length < MAX_LISTED_JOBS) affected.push({ queue: queue.name, id: key, state, lost: [...lost] });
  }
  const queues = [...replay.state.queues.values()].filter(({ name }) => name !== STORE_QUEUE);
  const counts = JOB_STATES.map((state) => [state, queues.reduce((sum, { lists }) => sum + lists[state].size, 0)]);
  return {
    census: { queueCount: queues.length, counts: Object.fromEntries(counts) as JobCensus['counts'] },
    damage: { jobCount, affectedCount, affected, affectedQueues: [...affectedQueues], lostChangesAt },
  };
}

function partOf(row: Row, text: StoredText): AffectedJob['lost'][number] {
  if (!(row instanceof JobRow)) return 'details';
  if (text === row.body || text === row.details?.data) return 'data';
  return text === row.result ? 'result' : 'details';
}
