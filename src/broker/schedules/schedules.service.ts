import { Inject, Injectable, Logger, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import { byName, type ScheduleView } from '../../admin-api/index.js';
import { type Clock, Semaphore } from '../../common/async/index.js';
import { SafeLogger } from '../../common/telemetry/index.js';
import { ENGINE, type Engine, type Leadership, OperationError } from '../../core/index.js';
import { Role } from '../management/index.js';
import { BROKER_SETTINGS, InvalidSettingsError, type ScheduleSettings, type WithSecrets } from '../settings/index.js';
import { TopicQueueService } from '../topic-queue/index.js';
import { ScheduleRecords } from './schedule-records.js';
import { Schedule } from './schedule.js';
import { ScheduleRunner } from './schedule.runner.js';

/** The cron schedules from settings, code and the admin API. One node runs them all. */
@Injectable()
export class SchedulesService implements OnApplicationBootstrap, OnModuleDestroy {
  private readonly logger = new SafeLogger(new Logger('Schedules'));
  private readonly clock: Clock;
  private readonly fixed: readonly Schedule[];
  private readonly maxBytes: number;
  private readonly changing = new Semaphore(1);
  private readonly role: Role;
  private isStopping = false;
  private knownRecords: ScheduleRecords | undefined;
  private runner: ScheduleRunner | undefined;
  private unsubscribe: (() => void) | undefined;

  /** @throws {InvalidSettingsError} if the message of a schedule is too large */
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(TopicQueueService) private readonly topicQueues: TopicQueueService,
    @Inject(BROKER_SETTINGS) { schedules, message }: Pick<WithSecrets, 'schedules' | 'message'>,
  ) {
    this.clock = topicQueues.clock;
    this.role = new Role(engine, 'schedules', this.logger);
    this.maxBytes = message.maxBytes;
    const { source = 'code', list = [] } = schedules ?? {};
    this.fixed = list.map((settings) => new Schedule(settings, source));
    for (const [index, schedule] of this.fixed.entries()) {
      const rule = this.sizeProblem(schedule);
      if (rule !== undefined)
        throw new InvalidSettingsError([{ key: `schedules[${index}].content`, rule, origin: source }]);
    }
  }

  /** The earliest due time of any schedule. Undefined if there is none. */
  get nextDueAt(): number | undefined {
    const earliest = this.all().reduce((min, { nextAt }) => Math.min(min, nextAt ?? Infinity), Infinity);
    return earliest === Infinity ? undefined : earliest;
  }

  /** Sorted by name. */
  all(): readonly ScheduleView[] {
    const views = this.records.all().map((schedule) => this.viewOf(schedule));
    return views.toSorted(byName(({ name }) => name));
  }

  /** @throws {OperationError} 404 */
  get(name: string): ScheduleView {
    const schedule = this.records.find(name);
    if (schedule?.name !== name) throw notFound(name);
    return this.viewOf(schedule);
  }

  /** Makes the changes of other nodes visible to {@link all} and {@link get}. */
  refresh(): Promise<void> {
    return this.engine.control.refresh();
  }

  /**
   * Durably adds or replaces a schedule. New due times count from now.
   * @throws {OperationError} 400 if the message is too large; 409 if the name is taken
   */
  put(settings: ScheduleSettings): Promise<{ readonly isCreated: boolean }> {
    return this.changing.run(async () => {
      const problem = this.sizeProblem(new Schedule(settings, 'api'));
      if (problem !== undefined) throw new OperationError(400, `content: ${problem}`, 'content');
      await this.refresh();
      const old = this.records.find(settings.name);
      if (old !== undefined && old.source !== 'api') throw notFromApi(old);
      if (old !== undefined && old.name !== settings.name)
        throw new OperationError(409, `schedule ${old.name} exists, and names must differ in more than case`, 'name');
      const isSameTiming = old?.settings.cron === settings.cron && old.settings.timezone === settings.timezone;
      await this.records.put({ settings, sinceMs: (isSameTiming ? old.sinceMs : undefined) ?? this.clock.now() });
      return { isCreated: old === undefined };
    });
  }

  /**
   * Durably removes a schedule that the admin API added, even a shadowed one.
   * @throws {OperationError} 404, or 409 for a schedule from settings or code
   */
  remove(name: string): Promise<void> {
    return this.changing.run(async () => {
      await this.refresh();
      if (this.records.stored(name)?.name === name) return this.records.remove(name);
      const fixed = this.records.find(name);
      throw fixed?.name === name ? notFromApi(fixed) : notFound(name);
    });
  }

  /** Resolves when this node has published what is due now, or failed to. For tests that move the clock. */
  async settled(): Promise<void> {
    await this.runner?.settled();
  }

  onApplicationBootstrap(): void {
    for (const { name } of this.fixed) {
      if (this.records.stored(name) === undefined) continue;
      this.logger.warn(`schedule ${name} from the admin API does not run, because another one has its name; delete it`);
    }
    this.unsubscribe = this.records.onChange(() => this.onSchedules());
    if (this.records.all().length > 0) this.onSchedules();
  }

  async onModuleDestroy(): Promise<void> {
    this.unsubscribe?.();
    this.isStopping = true;
    await this.runner?.stop();
    await this.role.leave();
  }

  /** The control store is usable only once the engine is open. */
  private get records(): ScheduleRecords {
    return (this.knownRecords ??= new ScheduleRecords(this.engine.control, this.fixed));
  }

  /** A broker without schedules never asks for the role, so it has no timer and stores nothing. */
  private onSchedules(): void {
    this.role.offer((leadership) => this.onLead(leadership));
    this.runner?.wake();
  }

  private onLead(leadership: Leadership): void {
    if (this.isStopping) return leadership.release();
    const { records, topicQueues, clock, logger } = this;
    void this.runner?.stop();
    this.runner = new ScheduleRunner({ records, control: this.engine.control, topicQueues, clock, logger }, leadership);
  }

  private sizeProblem({ messageBytes }: Schedule): string | undefined {
    if (messageBytes <= this.maxBytes) return undefined;
    return `makes a message of ${messageBytes} bytes, but mmmq.broker.message.max-bytes is ${this.maxBytes}`;
  }

  private viewOf(schedule: Schedule): ScheduleView {
    const { name, cron, timezone, topic, content, key, headers, missed } = schedule.settings;
    const { progress } = this.records.progressOf(name);
    const nextAt = schedule.nextAt(progress, this.clock.now());
    const times = { lastAt: progress?.lastAt ?? null, nextAt: nextAt === Infinity ? null : nextAt };
    const problem = this.runner?.problemOf(name);
    return { name, source: schedule.source, cron, timezone, topic, content, key, headers, missed, ...times, problem };
  }
}

function notFound(name: string): OperationError {
  return new OperationError(404, `there is no schedule named ${name.slice(0, 100)}`, 'name');
}

function notFromApi({ name, source }: Schedule): OperationError {
  const where = source === 'code' ? 'code' : 'the settings';
  return new OperationError(409, `schedule ${name} is defined in ${where}; change it there`, 'name');
}
