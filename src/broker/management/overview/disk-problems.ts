import type { JournalUsage, Overview, OverviewProblem } from '../../../foundation/admin-api/index.js';
import { DELAY_LOG, type Engine, JOURNAL_LOGS, QUEUES_LOG, RETRY_LOG } from '../../../foundation/core/index.js';

const MIB = 1024 * 1024;
const WARN_BELOW_DAYS = 7;
/** Less than one segment of the default size. */
const MIN_FREE_BYTES = 64 * MIB;
/** A directory without a reserve gives no other sign of a full disk. */
const FULL_BELOW_BYTES = MIB;

/** Neither a purge nor retention frees a journal's space. */
const JOURNALS: Readonly<Record<string, { readonly contents: string; readonly remedy: string }>> = {
  [DELAY_LOG]: {
    contents: 'delayed messages',
    remedy: 'cancel delayed messages; "mmmq delayed list" shows the earliest',
  },
  [RETRY_LOG]: { contents: 'waiting retries', remedy: 'fix the failing consumers; "mmmq dispatchers list" shows them' },
  [QUEUES_LOG]: { contents: 'jobs', remedy: 'remove finished jobs with removeOnComplete, removeOnFail or queue.clean' },
};

/**
 * The journals that take space, largest first.
 * @param hasDisk false for PostgreSQL, which tells what its jobs take, and for Kafka and memory, which tell nothing
 */
export async function journalUsages(
  engine: Pick<Engine, 'jobBytes' | 'internalLog'>,
  hasDisk: boolean,
): Promise<JournalUsage[]> {
  const jobBytes = await engine.jobBytes?.();
  if (!hasDisk && jobBytes === undefined) return [];
  const usages = JOURNAL_LOGS.map(async (name): Promise<JournalUsage> => {
    const bytes = (name === QUEUES_LOG ? jobBytes : undefined) ?? (await engine.internalLog(name))?.usage.bytes ?? 0;
    return { name, contents: JOURNALS[name]?.contents ?? `records of ${name}`, bytes };
  });
  return (await Promise.all(usages)).filter(({ bytes }) => bytes > 0).sort((a, b) => b.bytes - a.bytes);
}

/**
 * Names the largest journal if it is larger than all topics together.
 * @param toleratesLowSpace set while jobs alone still fit. Only a full disk is then an error, which fails status.
 */
export function diskProblems(
  disk: Overview['disk'],
  topicBytes: number,
  [largest]: readonly JournalUsage[],
  toleratesLowSpace: boolean,
): OverviewProblem[] {
  if (disk === null) return [];
  const journal = largest !== undefined && largest.bytes >= Math.max(topicBytes, MIB) ? largest : undefined;
  const cause = journal && `The ${journal.contents} take ${mib(journal.bytes)}, and the topics ${mib(topicBytes)}`;
  const remedy = journal && JOURNALS[journal.name]?.remedy;
  const advice = remedy && `Add space, or ${remedy}.`;
  if (disk.freeBytes < MIN_FREE_BYTES) {
    const more = cause ?? (topicBytes > 0 ? 'Add space, purge a topic or set a retention policy' : 'Add space');
    const message = `The disk is full or nearly full, with ${mib(disk.freeBytes)} free. ${more}`;
    const isError = !toleratesLowSpace || disk.freeBytes < FULL_BELOW_BYTES;
    return [{ kind: 'disk', severity: isError ? 'error' : 'warning', message, advice }];
  }
  const { daysLeft = Infinity } = disk;
  if (daysLeft >= WARN_BELOW_DAYS) return [];
  const time = daysLeft < 1 ? 'less than a day' : `${daysLeft} days`;
  const message = `At the current growth, the disk is full in ${time}${cause === undefined ? '' : `. ${cause}`}`;
  return [{ kind: 'disk', severity: !toleratesLowSpace && daysLeft < 1 ? 'error' : 'warning', message, advice }];
}

function mib(bytes: number): string {
  return `${Math.floor(bytes / MIB).toLocaleString('en-US')} MiB`;
}
