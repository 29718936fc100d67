import { createHash, randomBytes } from 'node:crypto';
import {
  Inject,
  Injectable,
  Logger,
  type OnApplicationBootstrap,
  type OnModuleDestroy,
  type OnModuleInit,
} from '@nestjs/common';
import type {
  DiscardRequest,
  Holder,
  JobView,
  Page,
  PageQuery,
  RedriveRequest,
  ReplayRequest,
} from '../../../admin-api/index.js';
import { Semaphore, systemClock, type Clock } from '../../../common/async/index.js';
import { SafeLogger } from '../../../common/telemetry/index.js';
import { ENGINE, ErrorCode, errorMessage, MmmqError, OperationError, type Engine } from '../../../core/index.js';
import { DispatcherRegistry, type Dispatcher } from '../../dispatcher/index.js';
import { TopicQueueService } from '../../topic-queue/index.js';
import { check, checkedPage, DeadLetterLogs, DeadLettersService } from '../dead-letters/index.js';
import { checkedRate, checkedReason, checkedReplay, checkedSelection, planLetters, planReplay } from './job-plans.js';
import { JOBS_PREFIX, viewOf, type JobPlan, type JobRecord } from './job.record.js';
import { JobRunner } from './job.runner.js';

export const MAX_RUNNING_JOBS = 100;
/** Older finished jobs are deleted, and their idempotency keys with them. */
export const MAX_FINISHED_JOBS = 1000;
const MAX_KEY_LENGTH = 255;

/**
 * Redrives, discards and replays. A job is durable before its request is answered, and continues after a restart.
 *
 * Methods that make a job throw `OperationError`: 400 for an invalid request, 404 for an unknown dispatcher or topic,
 * 409 if too many jobs are running, and 422 if the idempotency key was used for a different request.
 */
@Injectable()
export class JobsService implements OnModuleInit, OnApplicationBootstrap, OnModuleDestroy {
  private readonly logger = new SafeLogger(new Logger('Jobs'));
  private readonly running = new Map<string, JobRunner>();
  /** In the order in which they ended. */
  private readonly finished = new Map<string, JobRecord>();
  /** Jobs are made one at a time, so that concurrent requests with one key make one job. */
  private readonly creating = new Semaphore(1);
  /** The jobs that wait for the application's bootstrap. Undefined after it. */
  private waiting: JobRunner[] | undefined = [];
  private unconfirmedKey: string | undefined;
  private sequence = 0;
  private isStopping = false;

  /** @internal */
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(TopicQueueService) private readonly topicQueues: TopicQueueService,
    @Inject(DispatcherRegistry) private readonly registry: DispatcherRegistry,
    @Inject(DeadLetterLogs) private readonly logs: DeadLetterLogs,
    @Inject(DeadLettersService) private readonly deadLetters: DeadLettersService,
  ) {}

  /** @internal overridden in tests */
  protected get clock(): Clock {
    return systemClock;
  }

  /** Sends open dead letters again, to this dispatcher only. */
  async redrive(dispatcher: string, request: RedriveRequest, idempotencyKey?: string): Promise<JobView> {
    const selection = checkedSelection(request);
    const perSecond = checkedRate(request.perSecond);
    return await this.create('redrive', dispatcher, [selection, perSecond], idempotencyKey, async () => {
      const log = this.logs.of(this.dispatcher(dispatcher).name);
      return { ...(await planLetters(log, selection)), perSecond };
    });
  }

  /** Resolves open dead letters without sending them. The dispatcher may be paused or no longer defined. */
  async discard(dispatcher: string, request: DiscardRequest, idempotencyKey?: string): Promise<JobView> {
    const selection = checkedSelection(request);
    const reason = checkedReason(request.reason);
    return await this.create('discard', dispatcher, [selection, reason], idempotencyKey, async () => ({
      ...(await planLetters(this.deadLetters.logOf(dispatcher), selection)),
      reason,
    }));
  }

  /**
   * Sends a range of a topic again, beside live delivery.
   * @throws {OperationError} also 410 if retention has deleted `from`
   */
  async replay(dispatcher: string, request: ReplayRequest, idempotencyKey?: string): Promise<JobView> {
    const replay = checkedReplay(request);
    const { topic, perSecond } = replay;
    return await this.create('replay', dispatcher, replay, idempotencyKey, async () => {
      const isMatch = this.dispatcher(dispatcher).matches(topic);
      const queue = this.topicQueues.topicQueue(topic);
      if (queue === undefined) throw new OperationError(404, `there is no topic ${topic}`, 'topic');
      check(isMatch, 'topic', `must match a pattern of the dispatcher ${dispatcher}`);
      return { ...(await planReplay(queue, replay)), perSecond };
    });
  }

  /** Newest first. */
  list(query: PageQuery = {}): Page<JobView> {
    const { limit, cursor = Number.POSITIVE_INFINITY } = checkedPage(query);
    const rest = this.records()
      .filter(({ sequence }) => sequence < cursor)
      .toSorted((a, b) => b.sequence - a.sequence);
    const page = rest.slice(0, limit);
    return { items: page.map(({ id }) => this.get(id)), next: rest.length > limit ? `${page.at(-1)?.sequence}` : null };
  }

  /** @throws {OperationError} 404 */
  get(id: string): JobView {
    const record = this.finished.get(id);
    const view = record === undefined ? this.running.get(id)?.view : viewOf(record);
    if (view === undefined) throw new OperationError(404, `there is no job ${JSON.stringify(id)}`);
    return view;
  }

  /**
   * Ends a job, and keeps what it has done. A job that has already ended is returned unchanged.
   * @throws {OperationError} 404
   */
  async cancel(id: string): Promise<JobView> {
    const runner = this.running.get(id);
    if (runner === undefined) return this.get(id);
    const cancelled = runner.cancel();
    // Before the bootstrap, the job is not running yet and the caller may be what the bootstrap waits for.
    this.startWaiting();
    await cancelled;
    if (runner.record.state === 'running') throw stoppingError();
    return runner.view;
  }

  /** The running replays of the topic. Open dead letters hold their own topic. */
  holders(topic: string): readonly Holder[] {
    return [...this.running.values()]
      .map(({ record }) => record)
      .filter((record) => record.kind === 'replay' && record.topic === topic && record.cursor < record.end)
      .map(({ id, cursor }) => ({ kind: 'job', name: id, offset: cursor }));
  }

  /** Loads the jobs and brings the letter states up to date, before dispatchers or retention run. */
  async onModuleInit(): Promise<void> {
    const records = this.engine.control.entries(JOBS_PREFIX).map(({ value }) => value as JobRecord);
    for (const record of records.toSorted((a, b) => (a.endedAt ?? 0) - (b.endedAt ?? 0) || a.sequence - b.sequence)) {
      this.sequence = Math.max(this.sequence, record.sequence);
      if (record.state === 'running') this.add(record);
      else this.finished.set(record.id, record);
    }
    // Usually this writes nothing. If it fails, the next commit of a job writes it.
    await Promise.all(this.logs.withStates().map((log) => log.saveStates())).catch((error: unknown) =>
      this.logger.warn(`cannot save the states of dead letters (${errorMessage(error)})`),
    );
  }

  onApplicationBootstrap(): void {
    this.startWaiting();
  }

  async onModuleDestroy(): Promise<void> {
    this.isStopping = true;
    if (this.waiting === undefined) await Promise.all(Array.from(this.running.values(), (runner) => runner.stop()));
  }

  private async create(
    kind: JobRecord['kind'],
    dispatcher: string,
    request: unknown,
    key: string | undefined,
    plan: () => Promise<JobPlan>,
  ): Promise<JobView> {
    const isKey = key === undefined || (key.length >= 1 && key.length <= MAX_KEY_LENGTH);
    check(isKey, 'Idempotency-Key', `must have 1 to ${MAX_KEY_LENGTH} characters`);
    const idempotency = key === undefined ? undefined : { key: hash(key), request: hash([kind, dispatcher, request]) };
    return await this.creating.run(async () => {
      const earlier = idempotency && this.records().find((record) => record.idempotency?.key === idempotency.key);
      if (earlier !== undefined) {
        if (earlier.idempotency?.request === idempotency?.request) return this.get(earlier.id);
        const message = `this Idempotency-Key was used for a different request, in job ${earlier.id}`;
        throw new OperationError(422, message, 'Idempotency-Key');
      }
      if (this.running.size >= MAX_RUNNING_JOBS)
        throw new OperationError(409, `${MAX_RUNNING_JOBS} jobs are running; wait for one to end, or cancel one`);
      const record: JobRecord = {
        ...(await plan()),
        id: randomBytes(8).toString('hex'),
        sequence: (this.sequence += 1),
        kind,
        dispatcher,
        state: 'running',
        delivered: 0,
        failed: 0,
        createdAt: this.clock.now(),
        idempotency,
        lettersFrom: this.logs.of(dispatcher).nextOffset,
        resolved: [],
      };
      if (this.isStopping) throw stoppingError();
      await this.store(record);
      return this.add(record).view;
    });
  }

  /** A restart may find a record whose put failed. Deleting it first keeps a repeated request from making two jobs. */
  private async store(record: JobRecord): Promise<void> {
    const { control } = this.engine;
    if (this.unconfirmedKey !== undefined) await control.put(this.unconfirmedKey, undefined);
    this.unconfirmedKey = `${JOBS_PREFIX}${record.id}`;
    await control.put(this.unconfirmedKey, record);
    this.unconfirmedKey = undefined;
  }

  private add(record: JobRecord): JobRunner {
    const { engine, topicQueues, registry, clock } = this;
    const runtime = { control: engine.control, topicQueues, registry, clock };
    const runner = new JobRunner(record, this.logs.of(record.dispatcher), runtime);
    if (this.isStopping) return runner;
    this.running.set(record.id, runner);
    if (this.waiting === undefined) void this.run(runner, false);
    else this.waiting.push(runner);
    return runner;
  }

  private startWaiting(): void {
    const { waiting = [] } = this;
    this.waiting = undefined;
    for (const runner of waiting) void this.run(runner, true);
  }

  /** One process runs all jobs. With several nodes on one engine, this is where a node must claim the job. */
  private async run(runner: JobRunner, isResumed: boolean): Promise<void> {
    await runner.run(isResumed);
    const { record } = runner;
    if (record.state === 'running') return;
    this.running.delete(record.id);
    this.finished.set(record.id, record);
    if (!this.isStopping) await this.prune();
  }

  private async prune(): Promise<void> {
    const old = [...this.finished.keys()].slice(0, -MAX_FINISHED_JOBS);
    for (const id of old) this.finished.delete(id);
    // After a failure, the next startup loads them again and a later job deletes them.
    await Promise.all(old.map((id) => this.engine.control.put(`${JOBS_PREFIX}${id}`, undefined))).catch(
      (error: unknown) => this.logger.warn(`cannot delete old jobs (${errorMessage(error)})`),
    );
  }

  private records(): readonly JobRecord[] {
    return [...Array.from(this.running.values(), ({ record }) => record), ...this.finished.values()];
  }

  private dispatcher(name: string): Dispatcher {
    const dispatcher = this.registry.get(name);
    if (dispatcher === undefined) throw new OperationError(404, `there is no dispatcher ${JSON.stringify(name)}`);
    return dispatcher;
  }
}

function hash(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('base64url').slice(0, 22);
}

function stoppingError(): MmmqError {
  return new MmmqError(ErrorCode.CLOSED, 'the broker is stopping; retry later');
}
