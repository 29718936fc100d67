import type { Cron } from 'croner';
import { requireCroner } from '../../common/packaging/index.js';
import { errorMessage } from '../../core/index.js';

const SHAPE = 'must have five fields (minute, hour, day of month, month, day of week), or six with seconds first';
/** A day or month with more than its three letters. A trailing `L` is cron syntax for "last". */
const LONG_NAME = /\b(?:mon|tue|wed|thu|fri|sat|sun|jan|feb|mar|apr|jun|jul|aug|sep|oct|nov|dec)(?!l\b)[a-z]+/i;
/** Any fixed time will do, because the calendar repeats. */
const PROBE = new Date(Date.UTC(2026, 0, 1));

/** The due times of a cron expression in a time zone, in epoch milliseconds. */
export class CronTimes {
  private readonly cron: Cron;
  /** The scheduler asks for the same time on each wake-up, and time zone arithmetic is slow. */
  private known = { afterMs: Number.NaN, nextMs: 0 };

  /** @throws if {@link cronProblem} finds a problem in the syntax */
  constructor(expression: string, timezone: string) {
    const { Cron } = requireCroner() as typeof import('croner');
    // Without a function, croner starts no timer. A fixed offset avoids its slow time zone arithmetic.
    const zone = timezone === 'UTC' ? { utcOffset: 0 } : { timezone };
    // By default a list or range of times counts as an interval, which daylight saving time repeats or omits.
    this.cron = new Cron(expression.trim(), { ...zone, fixedTimeRule: 'no-wildcard' });
  }

  /** The first due time after `afterMs`. Infinity if there is none. */
  next(afterMs: number): number {
    if (afterMs !== this.known.afterMs)
      this.known = { afterMs, nextMs: this.cron.nextRun(new Date(afterMs))?.getTime() ?? Infinity };
    return this.known.nextMs;
  }

  /**
   * The last due time up to `untilMs`. It bisects, because a year of downtime can hold 31 million due times.
   * @param dueMs a due time that is not after `untilMs`
   */
  last(dueMs: number, untilMs: number): number {
    let [found, limit] = [dueMs, untilMs];
    while (this.next(found) <= limit) {
      const middle = Math.floor((found + limit) / 2);
      const next = this.next(middle);
      if (next <= limit) found = next;
      else limit = middle;
    }
    return found;
  }
}

export function cronProblem(expression: string): string | undefined {
  const fields = expression.trim().split(/\s+/);
  // Croner also takes a date, which it recognizes by a colon, a nickname, and a seventh field for the year.
  if (fields.length < 5 || fields.length > 6 || expression.includes(':') || expression.length > 256) return SHAPE;
  try {
    const isDue = new CronTimes(expression, 'UTC').next(PROBE.getTime()) < Infinity;
    return isDue ? undefined : 'must name a day that exists; this expression is never due';
  } catch (error) {
    const name = LONG_NAME.exec(expression)?.[0];
    if (name !== undefined)
      return `must name days and months by three letters; write ${name.slice(0, 3).toUpperCase()} instead of ${name}`;
    return `must be a valid cron expression: ${errorMessage(error).replace(/^CronPattern: /, '')}`;
  }
}

export function timezoneProblem(timezone: string): string | undefined {
  try {
    // Only some versions of Node.js accept an offset, so stored schedules must not depend on one.
    if (/^[A-Za-z]/.test(new Intl.DateTimeFormat('en', { timeZone: timezone }).resolvedOptions().timeZone))
      return undefined;
  } catch {
    // Reported below.
  }
  return 'must be an IANA time zone, such as UTC or Europe/Berlin';
}
