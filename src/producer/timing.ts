import { epochMsOf } from '../core/index.js';
import { PublishRefusedError } from '../message/index.js';

/** Postpones a message. Set at most one of the two. */
export interface DelayOptions {
  /** The earliest delivery: epoch milliseconds, a `Date`, or an RFC 3339 time with an offset. */
  readonly deliverAt?: number | Date | string | undefined;
  /** Milliseconds from the call, on this machine's clock. */
  readonly delayMs?: number | undefined;
}

/** The last millisecond of the year 9999. */
const MAX_TIME_MS = 253_402_300_799_999;

/**
 * Resolves the delay to a time, so that a retry or a stay in the spool does not move it.
 * @returns epoch milliseconds, or undefined if the message is not delayed
 * @throws {PublishRefusedError} status 400 with the invalid field
 */
export function deliverAtOf({ deliverAt, delayMs }: DelayOptions, now: () => number): number | undefined {
  if (delayMs !== undefined) {
    if (deliverAt !== undefined) throw new PublishRefusedError(400, 'delayMs', 'set deliverAt or delayMs, not both');
    const atMs = typeof delayMs === 'number' && delayMs >= 0 ? timeOf(now() + delayMs) : undefined;
    if (atMs !== undefined) return atMs;
    throw new PublishRefusedError(400, 'delayMs', 'must be a number of milliseconds, 0 or more');
  }
  if (deliverAt === undefined) return undefined;
  const atMs = timeOf(typeof deliverAt === 'string' ? epochMsOf(deliverAt) : millisecondsOf(deliverAt));
  if (atMs !== undefined) return atMs;
  throw new PublishRefusedError(
    400,
    'deliverAt',
    'must be epoch milliseconds, a valid Date, or an RFC 3339 time with an offset, such as 2026-01-31T09:00:00Z',
  );
}

/** Not `instanceof`, which fails for a date from another realm, as under Jest. */
function millisecondsOf(time: number | Date): unknown {
  return typeof (time as Date | null)?.getTime === 'function' ? (time as Date).getTime() : time;
}

/** Rounds up, so that a computed delay is never early. */
function timeOf(ms: unknown): number | undefined {
  return typeof ms === 'number' && ms >= 0 && ms <= MAX_TIME_MS ? Math.ceil(ms) : undefined;
}
