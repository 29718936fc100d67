import type { ScheduleView } from '../../admin-api/index.js';
import { type Message, messageOf } from '../../message/index.js';
import { CronTimes, type ScheduleSettings } from '../settings/index.js';

/** A message that is later than this was missed. A restart or a failover takes less. */
export const GRACE_MS = 60_000;

/** How far a schedule has run. It is stored in the control store. */
export interface Progress {
  /** The {@link Schedule.timing} that `afterMs` belongs to. */
  readonly timing: string;
  /** Every due time up to this one is published or skipped. */
  readonly afterMs: number;
  /** The due time of the last published message. */
  readonly lastAt?: number | undefined;
}

/** What a schedule must do now: publish the message of `dueMs`, if set, and then store `progress`. */
export interface Step {
  readonly dueMs?: number;
  readonly progress: Progress;
  /** For the log, if times are passed over or the clock was set back. */
  readonly warning?: string;
}

/** One schedule, and the decisions that depend only on it and the time. */
export class Schedule {
  /** Changes whenever the due times do, so that a new expression is not applied to the past. */
  readonly timing: string;
  private readonly times: CronTimes;

  /** @param sinceMs when the admin API set these due times; others count from when the broker first sees them */
  constructor(
    readonly settings: ScheduleSettings,
    readonly source: ScheduleView['source'],
    readonly sinceMs?: number,
  ) {
    this.timing = [settings.cron, settings.timezone, sinceMs ?? ''].join('|');
    this.times = new CronTimes(settings.cron, settings.timezone);
  }

  get name(): string {
    return this.settings.name;
  }

  /** Infinity if the expression is not due again. */
  nextAt(stored: Progress | undefined, nowMs: number): number {
    return this.times.next(stored?.timing === this.timing ? stored.afterMs : (this.sinceMs ?? nowMs));
  }

  /**
   * @param runningSinceMs when this node began to run the schedules; due times before that fell into downtime
   * @returns undefined if nothing is due
   */
  stepAt(stored: Progress | undefined, nowMs: number, runningSinceMs: number): Step | undefined {
    const { timing, times } = this;
    if (stored?.timing !== timing)
      return { progress: { timing, afterMs: this.sinceMs ?? nowMs, lastAt: stored?.lastAt } };
    // Without this, one wrong jump of the clock into the future would silence the schedule until then.
    if (stored.afterMs > nowMs + GRACE_MS) {
      const warning = `the clock is ${Math.round((stored.afterMs - nowMs) / 1000)} s behind its last run`;
      return { progress: { ...stored, afterMs: nowMs }, warning: `${warning}; continuing from ${timeText(nowMs)}` };
    }
    const firstMs = times.next(stored.afterMs);
    if (firstMs > nowMs) return undefined;
    const isInTime = nowMs - firstMs <= GRACE_MS;
    const dueMs = isInTime && firstMs >= runningSinceMs ? firstMs : times.last(firstMs, nowMs);
    const missed = `missed its times from ${timeText(firstMs)} to ${timeText(dueMs)}`;
    if (nowMs - dueMs > GRACE_MS && this.settings.missed === 'skip')
      return { progress: { ...stored, afterMs: dueMs }, warning: `${missed}; skipping them` };
    const step = { dueMs, progress: { timing, afterMs: dueMs, lastAt: dueMs } };
    return dueMs === firstMs ? step : { ...step, warning: `${missed}; publishing only the last` };
  }

  messageAt(dueMs: number): Message {
    const { name, topic, content, key, headers } = this.settings;
    return messageOf({ topic, content, key, headers, id: `cron:${name}:${timeText(dueMs)}` });
  }

  /** The size of its message as the body of a publish. */
  get messageBytes(): number {
    const { topic, content, key, headers } = this.settings;
    return Buffer.byteLength(JSON.stringify({ topic, key, headers, content }));
  }
}

/** RFC 3339 in UTC, in seconds. */
function timeText(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z');
}
