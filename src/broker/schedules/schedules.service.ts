import { Inject, Injectable, Logger, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import {
  byName,
  type OverviewProblem,
  type ScheduleOutcome,
  type ScheduleRun,
  type ScheduleView,
} from '../../admin-api/index.js';
import { type Clock, Coalescer, Semaphore } from '../../common/async/index.js';
import { SafeLogger } from '../../common/telemetry/index.js';
import { ENGINE, type Engine, type Leadership, OperationError } from '../../core/index.js';
import { Role } from '../management/index.js';
import {
  BROKER_SETTINGS,
  cronCorrection,
  InvalidSettingsError,
  type ScheduleSettings,
  type WithSecrets,
} from '../settings/index.js';
import { TopicQueueService } from '../topic-queue/index.js';
import { EarlierCopies } from './earlier-copies.js';
import { LastRuns } from './last-runs.js';
import { ManualRuns } from './manual-runs.js';
import { type Definition, NodeSchedules } from './node-schedules.js';
import { ProgressStore } from './progress-store.js';
import { ScheduleRecords } from './schedule-records.js';
import { assertAdmissible, type ScheduleLimits } from './schedule-request.js';
import { conflictText, fieldWarningsOf, problemsOf, viewOf, warningText } from './schedule-status.js';
import { Schedule } from './schedule.js';
import { ScheduleRunner } from './schedule.runner.js';
import { ScheduledDeliveries } from './scheduled-deliveries.js';

/** The cron schedules from the admin API, and from the settings and code of every live node. One node runs them all. */
@Injectable()
export class SchedulesService implements OnApplicationBootstrap, OnModuleDestroy {
  private readonly logger = new SafeLogger(new Logger('Schedules'));
  private readonly clock: Clock;
  private readonly fixed: NodeSchedules;
  private readonly copies: EarlierCopies;
  private readonly lastRuns: LastRuns;
  private readonly deliveries: ScheduledDeliveries;
  private readonly maxBytes: number;
  private readonly changing = new Semaphore(1);
  private readonly role: Role;
  private isStopping = false;
  private knownRecords: ScheduleRecords | undefined;
  /** Each leadership has its own, so an ended one cannot touch the changes of the next. */
  private knownProgress: ProgressStore | undefined;
  private runner: ScheduleRunner | undefined;
  private unsubscribe: (() => void) | undefined;

  /** @throws {InvalidSettingsError} if the message of a schedule is too large */
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(TopicQueueService) private readonly topicQueues: TopicQueueService,
    @Inject(BROKER_SETTINGS) settings: Pick<WithSecrets, 'schedules' | 'message'>,
  ) {
    this.clock = topicQueues.clock;
    this.role = new Role(engine, 'schedules', this.logger);
    this.copies = new EarlierCopies(this.clock);
    this.maxBytes = settings.message.maxBytes;
    const { source = 'code', list = [] } = (engine.isGuest === true ? undefined : settings.schedules) ?? {};
    const onChange = (changed: readonly Definition[]): void => this.onDefinitions(changed);
    this.fixed = new NodeSchedules({ engine, clock: this.clock, logger: this.logger, onChange });
    for (const [index, each] of list.entries()) {
      const schedule = new Schedule(each, source);
      const rule = this.sizeProblem(schedule);
      if (rule !== undefined)
        throw new InvalidSettingsError([{ key: `schedules[${index}].content`, rule, origin: source }]);
      this.fixed.add(schedule);
    }
    this.lastRuns = new LastRuns(engine);
    this.deliveries = new ScheduledDeliveries((name) => this.records.find(name), this.lastRuns, this.clock);
    topicQueues.interceptor = this.deliveries;
  }

  /**
   * Adds a schedule of a cron method, before the engine is open. The method's listener then gets one call for
   * all the times that have passed.
   * @returns false if this node has a schedule with that name
   */
  addForMethod(listener: string, settings: ScheduleSettings): boolean {
    if (this.fixed.find(settings.name) !== undefined) return false;
    if (this.engine.isGuest !== true) this.fixed.add(new Schedule(settings, 'code'));
    const { methods } = this.deliveries;
    methods.set(listener, [...(methods.get(listener) ?? []), settings.name]);
    return true;
  }

  /** Call it right before a cron method is called. */
  noteMethodStart(listener: string): void {
    this.deliveries.noteStart(listener);
  }

  /** The earliest due time of any schedule. Undefined if there is none. */
  get nextDueAt(): number | undefined {
    const earliest = this.all().reduce((min, { nextAt }) => Math.min(min, nextAt ?? Infinity), Infinity);
    return earliest === Infinity ? undefined : earliest;
  }

  /** Sorted by name. */
  all(): readonly ScheduleView[] {
    const runsByName = this.lastRuns.all();
    const views = this.records.all().map((schedule) => this.viewOf(schedule, runsByName));
    return views.toSorted(byName(({ name }) => name));
  }

  /** @throws {OperationError} 404 */
  get(name: string): ScheduleView {
    return this.viewOf(this.existing(name), this.lastRuns.all());
  }

  /** For the overview. */
  problems(): readonly OverviewProblem[] {
    return this.all().flatMap((view) => problemsOf(view, this.clock.now()));
  }

  /** Makes the changes of other nodes visible to {@link all} and {@link get}. */
  async refresh(): Promise<void> {
    await this.engine.control.refresh();
    await this.fixed.refresh();
  }

  /**
   * Durably adds or replaces a schedule. New due times count from now.
   * @throws {OperationError} 400 if the message is too large or a field is ambiguous; 409 if the name is taken or a
   *   limit is reached
   */
  put(settings: ScheduleSettings, limits: ScheduleLimits): Promise<{ readonly isCreated: boolean }> {
    return this.changing.run(async () => {
      const schedule = new Schedule(settings, 'api');
      const problem = this.sizeProblem(schedule);
      if (problem !== undefined) throw new OperationError(400, `content: ${problem}`, 'content');
      await this.refresh();
      const old = this.records.find(settings.name);
      if (old !== undefined && old.source !== 'api') throw notFromApi(old);
      if (old !== undefined && old.name !== settings.name)
        throw new OperationError(409, `schedule ${old.name} exists, and names must differ in more than case`, 'name');
      assertAdmissible(schedule, old, this.records.allStored(), limits);
      const isSameTiming = old?.settings.cron === settings.cron && old.settings.timezone === settings.timezone;
      await this.records.put(settings, (isSameTiming ? old.sinceMs : undefined) ?? this.clock.now());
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
      if (this.records.stored(name)?.name === name) {
        await this.records.remove(name);
        if (this.fixed.find(name) === undefined) await this.lastRuns.remove(name);
        return;
      }
      const fixed = this.records.find(name);
      throw fixed?.name === name ? notFromApi(fixed) : notFound(name);
    });
  }

  /**
   * Publishes a schedule's message now. Its due times do not change.
   * @param authorize throws if the caller may not publish to the topic
   * @throws {OperationError} 404; also see {@link TopicQueueService.append}
   */
  async run(name: string, idempotencyKey?: string, authorize?: (topic: string) => void): Promise<ScheduleRun> {
    await this.refresh();
    const schedule = this.existing(name);
    authorize?.(schedule.settings.topic);
    return new ManualRuns(this.engine.control, this.topicQueues, this.copies).run(schedule, idempotencyKey);
  }

  /** Resolves when this node has published what is due now, or failed to. For tests that move the clock. */
  async settled(): Promise<void> {
    await this.runner?.settled();
  }

  onApplicationBootstrap(): void {
    const schedules = [...this.fixed.own, ...this.records.allStored()];
    for (const schedule of schedules) this.warnOfMeaning(schedule);
    this.onDefinitions(this.fixed.all());
    this.fixed.start();
    this.unsubscribe = this.records.onChange(() => this.onSchedules());
    if (schedules.length > 0) this.onSchedules();
  }

  async onModuleDestroy(): Promise<void> {
    this.unsubscribe?.();
    this.fixed.stop();
    this.isStopping = true;
    await this.runner?.stop();
    await this.role.leave();
  }

  /** The control store is usable only once the engine is open. */
  private get records(): ScheduleRecords {
    return (this.knownRecords ??= new ScheduleRecords(this.engine.control, this.fixed));
  }

  private get progress(): ProgressStore {
    return (this.knownProgress ??= new ProgressStore(this.engine.control, this.clock, this.logger));
  }

  /** A broker without schedules never asks for the role, so it has no timer and stores nothing. */
  private onSchedules(): void {
    this.role.offer((leadership) => this.onLead(leadership));
    this.runner?.wake();
  }

  private onDefinitions(changed: readonly Definition[]): void {
    for (const definition of changed) {
      const [{ name }, conflict] = [definition.schedule, conflictText(definition)];
      if (conflict !== undefined) this.logger.warn(`schedule ${name}: ${conflict}`);
      if (this.records.stored(name) === undefined) continue;
      this.logger.warn(`schedule ${name} from the admin API does not run, because another one has its name; delete it`);
    }
    this.runner?.wake();
  }

  private onLead(leadership: Leadership): void {
    if (this.isStopping) return leadership.release();
    void this.runner?.stop();
    this.knownProgress = undefined;
    const { records, progress, copies, topicQueues, clock, logger } = this;
    const refreshes = new Coalescer<void, void>(() => this.engine.control.refresh().then(() => this.fixed.ready()));
    const refresh = (): Promise<void> => refreshes.run();
    this.runner = new ScheduleRunner({ records, progress, copies, refresh, topicQueues, clock, logger }, leadership);
  }

  private warnOfMeaning(schedule: Schedule): void {
    const rule = cronCorrection(schedule.settings.cron);
    const corrections = rule === undefined ? [] : [{ field: 'cron', rule } as const];
    for (const warning of [...fieldWarningsOf(schedule), ...corrections])
      this.logger.warn(`schedule ${schedule.name}: ${warningText(schedule, warning)}`);
  }

  private sizeProblem({ messageBytes }: Schedule): string | undefined {
    if (messageBytes <= this.maxBytes) return undefined;
    return `makes a message of ${messageBytes} bytes, but mmmq.broker.message.max-bytes is ${this.maxBytes}`;
  }

  private existing(name: string): Schedule {
    const schedule = this.records.find(name);
    if (schedule?.name !== name) throw notFound(name);
    return schedule;
  }

  private viewOf(schedule: Schedule, runsByName: ReadonlyMap<string, readonly ScheduleOutcome[]>): ScheduleView {
    const { name } = schedule;
    const [progress, unsavedReason] = [this.progress.get(name), this.progress.problemOf(name)];
    const runs = runsByName.get(name.toLowerCase()) ?? [];
    return viewOf(schedule, {
      progress,
      unsavedReason,
      runs,
      definition: this.fixed.find(name),
      nowMs: this.clock.now(),
    });
  }
}

function notFound(name: string): OperationError {
  return new OperationError(404, `there is no schedule named ${name.slice(0, 100)}`, 'name');
}

function notFromApi({ name, source }: Schedule): OperationError {
  const where = source === 'code' ? 'code' : 'the settings';
  return new OperationError(409, `schedule ${name} is defined in ${where}; change it there`, 'name');
}
