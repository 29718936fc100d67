import type { Holder, RetentionView } from '../../../admin-api/index.js';
import { isTrimmed, type LogEntry } from '../../../core/index.js';
import { offsetAt, readStored } from '../../../message/index.js';
import { IDEMPOTENCY_LIMITS, type TopicQueue } from '../../topic-queue/index.js';

type RetainedLog = Pick<TopicQueue, 'firstOffset' | 'nextOffset' | 'usage' | 'read' | 'offsetAt' | 'tailOffset'>;

/** The clocks of two nodes may differ by this much. A later timestamp was written by a wrong clock. */
const CLOCK_SKEW_MS = 60_000;

/** The last offset of each log that was found to have a plausible timestamp. Most sweeps then read nothing. */
const plausible = new WeakMap<RetainedLog, number>();

/** The first offset that is within the policy's age and size limits. */
export async function firstWithinLimits(log: RetainedLog, policy: RetentionView, nowMs: number): Promise<number> {
  const { maxAgeMs, maxBytes } = policy;
  const isTooLarge = maxBytes !== undefined && log.usage.bytes > maxBytes;
  return Math.max(
    log.firstOffset,
    maxAgeMs === undefined ? 0 : await firstSince(log, nowMs - maxAgeMs, nowMs),
    isTooLarge ? await log.tailOffset(Number.MAX_SAFE_INTEGER, maxBytes) : 0,
  );
}

/**
 * The first offset that the holders and the policy together keep.
 * @param withinLimits the result of {@link firstWithinLimits}
 * @param holders lowest offset first
 */
export function firstKept(withinLimits: number, policy: RetentionView, holders: readonly Holder[]): number {
  const held = holders[0]?.offset ?? Infinity;
  // Without a dispatcher, nothing has been delivered.
  const hasDispatcher = holders.some(({ kind }) => kind === 'dispatcher' || kind === 'checkpoint');
  const due = policy.delivered && hasDispatcher ? Math.max(withinLimits, held) : withinLimits;
  return policy.undelivered === 'keep' ? Math.min(due, held) : due;
}

/** Ids are read from the log. Deleting a recent message would let a producer's retry store it again. */
export async function firstNeededForIds(log: RetainedLog, graceStartMs: number, nowMs: number): Promise<number> {
  const { maxCount, maxBytes } = IDEMPOTENCY_LIMITS;
  return Math.max(await log.tailOffset(maxCount, maxBytes), await firstSince(log, graceStartMs, nowMs));
}

/**
 * Like `offsetAt`, but a message from the future is as old as the next one with a plausible timestamp. Otherwise it
 * would keep everything after it until its time has come.
 */
async function firstSince(log: RetainedLog, timeMs: number, nowMs: number): Promise<number> {
  const offset = await log.offsetAt(timeMs);
  if (offset >= log.nextOffset || plausible.get(log) === offset) return offset;
  const isFuture = ({ payload }: LogEntry): boolean =>
    payload !== undefined && (readStored(payload)?.timestamp ?? 0) > nowMs + CLOCK_SKEW_MS;
  const rest: Parameters<typeof offsetAt>[0] = {
    firstOffset: offset,
    nextOffset: log.nextOffset,
    read: async (from, limits) =>
      (await log.read(from, limits)).map((entry) =>
        isFuture(entry) ? { offset: entry.offset, corruption: 'dated in the future' } : entry,
      ),
  };
  try {
    const isWrong = (await log.read(offset, { maxCount: 1, maxBytes: 1 })).some(isFuture);
    if (isWrong) return await offsetAt(rest, timeMs, Infinity);
    plausible.set(log, offset);
  } catch (error) {
    if (!isTrimmed(error)) throw error;
  }
  return offset;
}
