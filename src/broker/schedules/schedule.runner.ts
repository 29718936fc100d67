import type { LoggerService } from '@nestjs/common';
import { backoffMs, type Clock, WaitEnd } from '../../common/async/index.js';
import { type ControlStore, errorMessage, isConflict, type Leadership } from '../../core/index.js';
import { PublishRefusedError } from '../../message/index.js';
import type { TopicQueueService } from '../topic-queue/index.js';
import { hasEarlierCopy } from './earlier-copy.js';
import type { ScheduleRecords } from './schedule-records.js';
import type { Schedule, Step } from './schedule.js';

/** Timers ignore the wall clock, so this limits how long a jump goes unnoticed. */
const MAX_SLEEP_MS = 5000;
const RETRY = { initialMs: 1000, maxMs: 30_000 };

interface RunnerDependencies {
  readonly records: ScheduleRecords;
  readonly control: ControlStore;
  readonly topicQueues: TopicQueueService;
  readonly clock: Clock;
  readonly logger: LoggerService;
}

interface Failure {
  readonly schedule: Schedule;
  readonly reason: string;
  readonly count: number;
  /** On the monotonic clock. */
  readonly retryAtMs: number;
}

/**
 * Runs the schedules during one leadership. It publishes a due message first and stores the progress second. After a
 * crash in between, the next leader finds the message by its id and only stores the progress.
 */
export class ScheduleRunner {
  private readonly sinceMs: number;
  private readonly running = new Map<string, Promise<void>>();
  private readonly failures = new Map<string, Failure>();
  private readonly ended: Promise<void>;
  private wait = new WaitEnd();
  private isStopping = false;

  constructor(
    private readonly deps: RunnerDependencies,
    private readonly leadership: Leadership,
  ) {
    this.sinceMs = deps.clock.now();
    leadership.revoked.addEventListener('abort', this.wake);
    this.ended = this.run();
  }

  /** Makes the runner look at the schedules and the clock again. */
  readonly wake = (): void => this.wait.end();

  problemOf(name: string): string | undefined {
    return this.failures.get(name)?.reason;
  }

  /** Resolves when everything that is due now is published or waits for a retry. */
  async settled(): Promise<void> {
    do {
      this.startDue();
      await Promise.all(this.running.values());
    } while (this.running.size > 0);
  }

  stop(): Promise<void> {
    this.isStopping = true;
    this.wake();
    return this.ended;
  }

  private get isLeading(): boolean {
    return !this.isStopping && !this.leadership.revoked.aborted && this.leadership.isHeld();
  }

  private async run(): Promise<void> {
    while (!this.isStopping && !this.leadership.revoked.aborted) {
      this.wait = new WaitEnd();
      await this.deps.clock.sleep(this.startDue(), this.wait);
    }
    await Promise.all(this.running.values());
    this.leadership.revoked.removeEventListener('abort', this.wake);
    this.leadership.release();
  }

  /**
   * Each schedule runs on its own, so a slow or failing topic delays no other.
   * @returns the time until the next look
   */
  private startDue(): number {
    const { records, clock } = this.deps;
    let sleepMs = MAX_SLEEP_MS;
    if (!this.isLeading) return sleepMs;
    for (const schedule of records.all()) {
      const { name } = schedule;
      if (this.running.has(name)) continue;
      // A changed schedule is tried without waiting.
      if (this.failures.get(name)?.schedule !== schedule) this.failures.delete(name);
      const retryInMs = (this.failures.get(name)?.retryAtMs ?? -Infinity) - clock.monotonicMs();
      const [{ progress }, nowMs] = [records.progressOf(name), clock.now()];
      try {
        if (retryInMs > 0) sleepMs = Math.min(sleepMs, retryInMs);
        else if (schedule.stepAt(progress, nowMs, this.sinceMs) === undefined)
          sleepMs = Math.min(sleepMs, schedule.nextAt(progress, nowMs) - nowMs);
        else this.running.set(name, this.catchUp(schedule));
      } catch (error) {
        // A stored schedule may name a time zone that this Node.js does not know.
        this.recordFailure(schedule, errorMessage(error));
      }
    }
    return sleepMs;
  }

  /** Never rejects. */
  private async catchUp(schedule: Schedule): Promise<void> {
    const { records, control, clock } = this.deps;
    const { name } = schedule;
    try {
      // Another node may have removed the schedule, or run it as the previous leader.
      await control.refresh();
      while (this.isLeading && records.find(name) === schedule) {
        const { progress, version } = records.progressOf(name);
        const step = schedule.stepAt(progress, clock.now(), this.sinceMs);
        if (step === undefined) break;
        await this.take(schedule, step, version);
      }
      this.failures.delete(name);
    } catch (error) {
      this.recordFailure(schedule, errorMessage(error));
    }
    this.running.delete(name);
    this.wake();
  }

  private async take(schedule: Schedule, { dueMs, progress, warning }: Step, version: number): Promise<void> {
    const { records, topicQueues, logger } = this.deps;
    try {
      if (dueMs !== undefined) {
        const message = schedule.messageAt(dueMs);
        const topicQueue = topicQueues.topicQueue(message.topic);
        const isStored = topicQueue !== undefined && (await hasEarlierCopy(topicQueue, message.id as string, dueMs));
        if (!this.leadership.isHeld()) return;
        if (!isStored) await topicQueues.append(message).catch(unlessIdIsTaken);
      }
      await records.putProgress(schedule.name, progress, version);
      if (warning !== undefined) logger.warn(`schedule ${schedule.name}: ${warning}`);
    } catch (error) {
      // Another leader or a removal came first. The next step starts from what it stored.
      if (!isConflict(error)) throw error;
    }
  }

  private recordFailure(schedule: Schedule, reason: string): void {
    const { clock, logger } = this.deps;
    const last = this.failures.get(schedule.name);
    const count = (last?.count ?? 0) + 1;
    this.failures.set(schedule.name, {
      schedule,
      reason,
      count,
      retryAtMs: clock.monotonicMs() + backoffMs(count, RETRY),
    });
    if (last?.reason !== reason) logger.error(`schedule ${schedule.name} cannot run and will be retried: ${reason}`);
  }
}

/** The id is stored with other content if the schedule was edited after it published for this time. */
function unlessIdIsTaken(error: unknown): void {
  if (!(error instanceof PublishRefusedError && error.status === 422)) throw error;
}
