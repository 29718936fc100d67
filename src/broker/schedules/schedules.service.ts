import { Inject, Injectable, Logger, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import {
  byName,
  type OverviewProblem,
  type ScheduleRun,
  type ScheduleRunning,
  type ScheduleView,
} from '../../foundation/admin-api/index.js';
import { type Clock, Coalescer, Semaphore } from '../../foundation/common/async/index.js';
import { SafeLogger } from '../../foundation/common/telemetry/index.js';
import { ENGINE, type Engine, errorMessage, type Leadership, OperationError } from '../../foundation/core/index.js';
import { DispatcherSupervisor } from '../dispatcher/index.js';
import { DeadLettersService, Role } from '../management/index.js';
import {
  BROKER_SETTINGS,
  cronCorrection,
  InvalidSettingsError,
  type ScheduleSettings,
  type WithSecrets,
} from '../settings/index.js';
import { TopicQueueService } from '../topic-queue/index.js';
import { CoveredTimes } from './covered-times.js';
import { CronMethod, type CronMethodSettings } from './cron-method.js';
import { EarlierCopies } from './earlier-copies.js';
import { LastRuns } from './last-runs.js';
import { ManualRuns } from './manual-runs.js';
import { type Definition, NodeSchedules } from './node-schedules.js';
import { discardOutdatedFailures } from './outdated-failures.js';
import { ProgressStore } from './progress-store.js';
import { RunRecords } from './run-records.js';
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
  private readonly runRecords: RunRecords;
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
    @Inject(DeadLettersService) private readonly deadLetters?: DeadLettersService,
    @Inject(DispatcherSupervisor) private readonly supervisor?: DispatcherSupervisor,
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
    this.runRecords = new RunRecords(engine);
    this.deliveries = new ScheduledDeliveries(
      (name) => this.records.find(name),
      this.lastRuns,
      this.runRecords,
      new CoveredTimes(engine),
      this.clock,
      (listener) => this.onGoodRun(listener),
    );
    topicQueues.interceptor = this.deliveries;
  }

  /** Whether this node's settings or code have a schedule with this name. Ask before the engine is open. */
  defines(name: string): boolean {
    return this.fixed.find(name) !== undefined;
  }

  /**
   * Adds a cron method and its schedules, before the engine is open. The method's listener then gets one call for all
   * the times that have passed. The caller adds the result to the lifecycle.
   */
  addMethod(options: CronMethodSettings, settings: readonly ScheduleSettings[]): CronMethod {
    const { engine, runRecords: records, clock, logger } = this;
    const schedules = settings.map((each) => new Schedule(each, 'code'));
    if (engine.isGuest !== true) for (const schedule of schedules) this.fixed.add(schedule);
    const method = new CronMethod(options, schedules, { engine, records, clock, logger });
    this.deliveries.methods.set(options.name, method);
    return method;
  }

  /** The earliest due time of any schedule. Undefined if there is none. */
  get nextDueAt(): number | undefined {
    const earliest = this.all().reduce((min, { nextAt }) => Math.min(min, nextAt ?? Infinity), Infinity);
    return earliest === Infinity ? undefined : earliest;
  }

  /** Sorted by name. */
  all(): readonly ScheduleView[] {
    return this.viewsOf(this.records.all()).toSorted(byName(({ name }) => name));
  }

  /** @throws {OperationError} 404 */
  get(name: string): ScheduleView {
    return this.viewsOf([this.existing(name)])[0] as ScheduleView;
  }

  /** For the overview. */
  problems(): readonly OverviewProblem[] {
    return this.all().flatMap((view) => problemsOf(view, this.clock.now()));
  }

  /** The listeners of the cron methods that have a run in progress. */
  runningMethods(): readonly string[] {
    return Array.from(this.runRecords.running(this.clock.now()).values(), ({ dispatcher }) => dispatcher);
  }

  /** Makes the changes of other nodes visible to {@link all} and {@link get}. */
  async refresh(): Promise<void> {
    await this.engine.control.refresh();
    await Promise.all([this.fixed.refresh(), this.runRecords.refresh()]);
  }

  /**
   * A cheaper {@link refresh}, for a status. A node that has just started learns the schedules of the others, and the
   * run of a node that has died leaves {@link all} and {@link problems}.
   */
  async refreshStatus(): Promise<void> {
    await Promise.all([this.fixed.ready(), this.runRecords.refresh()]);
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

  /**
   * Makes the node of a cron method's run abort its signal and stop waiting for it. The run then counts as failed.
   * @param startedAt of the run that the operator means, so that a late request cannot end the next one
   * @throws {OperationError} 404, or 409 if there is no such run
   */
  async abandon(name: string, startedAt?: number): Promise<ScheduleRunning> {
    await this.refresh();
    const { running } = this.get(name);
    if (running === undefined) throw new OperationError(409, `no cron method is running for schedule ${name}`, 'name');
    const { run } = this.runRecords.get(running.dispatcher);
    const isMeant = run !== undefined && (startedAt ?? run.startedAt) === run.startedAt;
    if (
      isMeant &&
      (await this.runRecords.replace(running.dispatcher, run.token, { run: { ...run, isAbandoned: true } }))
    )
      return { ...running, isAbandoned: true };
    throw new OperationError(409, `that run of ${name} has ended, so nothing was abandoned`, 'startedAt');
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

  /** It must not delay the delivery, which may belong to the redrive that holds the dead letters. */
  private onGoodRun(listener: string): void {
    if (this.deadLetters === undefined) return;
    discardOutdatedFailures(this.deadLetters, listener).catch((error: unknown) => {
      if (!this.isStopping) this.logger.warn(`cannot discard the old failures of ${listener}: ${errorMessage(error)}`);
    });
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

  private viewsOf(schedules: readonly Schedule[]): readonly ScheduleView[] {
    const nowMs = this.clock.now();
    const [runsByName, runningByName] = [this.lastRuns.all(), this.runRecords.running(nowMs)];
    const hasOnlyGuests = this.supervisor?.directory.hasOnlyGuests === true;
    const seesApplication = this.engine.isGuest === true && !hasOnlyGuests;
    return schedules.map((schedule) => {
      const { name } = schedule;
      const definition = this.fixed.find(name);
      return viewOf(schedule, {
        progress: this.progress.get(name),
        unsavedReason: this.progress.problemOf(name),
        runs: runsByName.get(name.toLowerCase()) ?? [],
        running: runningByName.get(name),
        definition,
        hasOnlyGuests,
        isRemoved: seesApplication && definition?.schedule === schedule && definition.node === undefined,
        nowMs,
      });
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
