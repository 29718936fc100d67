import { setImmediate } from 'node:timers/promises';
import {
  type BeforeApplicationShutdown,
  Inject,
  Injectable,
  Logger,
  type OnApplicationBootstrap,
  type OnModuleDestroy,
} from '@nestjs/common';
import { DEFAULT_PAGE_LIMIT, type DelayedList, type DelayedQuery } from '../../admin-api/index.js';
import { systemClock, WaitEnd } from '../../common/async/index.js';
import { SafeLogger } from '../../common/telemetry/index.js';
import {
  DELAY_LOG,
  ENGINE,
  type Engine,
  type EngineProblem,
  ErrorCode,
  errorMessage,
  type Leadership,
  type Membership,
  MmmqError,
  topicProblem,
  type TopicLog,
} from '../../core/index.js';
import { heldMessageOf, idProblem, type Message, PublishRefusedError } from '../../message/index.js';
import { BROKER_SETTINGS, type BrokerSettings } from '../settings/index.js';
import { TopicQueueService } from '../topic-queue/index.js';
import { APPEND_MAX_BYTES, DelayJournal, type DelayedEntry } from './delay-journal.js';
import type { DelayState } from './delay-state.js';
import { type DelayReceipt, DelayWriter } from './delay-writer.js';
import { type Pending, withinBytes } from './pending-index.js';
import { Releaser } from './releaser.js';
import { isRepeat } from './stored-copy.js';

/** How often a node looks for what other nodes have stored. On files this touches no disk. */
const POLL_MS = 500;
/** How long a request waits for the index at startup. */
const REBUILD_WAIT_MS = 5_000;

interface OpenLog {
  readonly journal: DelayJournal;
  readonly writer: DelayWriter;
}

/**
 * Delayed messages. They wait in the `@delay` log, and are appended to their topics when they are due.
 *
 * To publish one in-process: `await delayService.hold(messageOf({ topic, content, delayMs: 60_000 }))`.
 */
@Injectable()
export class DelayService implements OnApplicationBootstrap, OnModuleDestroy, BeforeApplicationShutdown {
  private readonly logger = new SafeLogger(new Logger('Delay'));
  /** Undefined until some node has delayed a message. */
  private log: OpenLog | undefined;
  private opening: Promise<OpenLog> | undefined;
  private loading: Promise<void> | undefined;
  private membership: Membership | undefined;
  private releaser: Releaser | undefined;
  /** The end of earlier terms as leader. */
  private stepDown: Promise<unknown> = Promise.resolve();
  private timer: NodeJS.Timeout | undefined;
  private polling: Promise<void> | undefined;
  private pollProblem: string | undefined;

  /** @internal */
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(TopicQueueService) private readonly topicQueues: TopicQueueService,
    @Inject(BROKER_SETTINGS) private readonly settings: Pick<BrokerSettings, 'delay'>,
  ) {}

  /** The number of messages that wait or are being released, as this node last saw it. 0 while {@link isLoading}. */
  get pending(): number {
    return this.log?.journal.state.index.size ?? 0;
  }

  /** The earliest `deliverAt` of a pending message. */
  get nextDueAt(): number | undefined {
    return this.log?.journal.state.index.earliestOfAll(1)[0]?.deliverAt;
  }

  /** Whether the pending messages are still being read after startup. */
  get isLoading(): boolean {
    return this.log?.journal.isReady === false;
  }

  /** Why due messages are not released, or space is not reclaimed. Only the leader knows about topics. */
  get problems(): readonly EngineProblem[] {
    const own = this.pollProblem === undefined ? [] : [{ reason: this.pollProblem }];
    return [...own, ...(this.releaser?.problems ?? [])];
  }

  /**
   * Stores a message with `deliverAt` or `delayMs`, creating its topic if needed.
   * @returns its id and time, once it is durable
   * @throws {PublishRefusedError} 400 if it has no delay or too long a one; 422 if its id has different content
   * @throws {MmmqError} TOO_MANY_DELAYED; CLOSED during a long startup; and as `TopicQueueService.append`
   */
  async hold(message: Message): Promise<DelayReceipt> {
    const deliverAt = this.deliverAtOf(message);
    const topicQueue = await this.topicQueues.open(message.topic);
    const log = this.log ?? (await this.create());
    if (!log.journal.isReady) await this.loaded(log);
    return log.writer.enqueue(message, deliverAt, topicQueue);
  }

  /**
   * Cancels a delayed message.
   * @returns true once the cancellation is durable: the message is never delivered. False if it is not pending, or its
   *   release has begun.
   * @throws {PublishRefusedError} 400 if the topic or id is invalid
   * @throws {MmmqError} if the log or the topic fails. The message may or may not be cancelled.
   */
  async cancel(topic: string, id: string): Promise<boolean> {
    assertValid('topic', typeof topic === 'string' ? topicProblem(topic) : 'a topic must be a string');
    assertValid('id', typeof id === 'string' ? idProblem(id) : 'an id must be a string');
    const journal = await this.readyJournal();
    const candidates = (await journal?.read(({ index }) => index.candidates(topic, id))) ?? [];
    const copies = candidates.filter((each) => each.topic === topic && each.id === id);
    const waiting = copies.filter(({ from }) => from === undefined);
    if (journal === undefined || waiting.length === 0) return false;
    const { hasApplied } = await journal.write({ kind: 'cancel', topic, holds: waiting.map(({ seq }) => [seq, id]) });
    if (hasApplied === undefined)
      throw new MmmqError(ErrorCode.IO, 'the cancellation is stored, but a release may have come first; retry');
    // A frozen node or a live backup can leave a second copy, and cancelling that one does not stop the first.
    return hasApplied && waiting.length === copies.length && !(await this.isAnyInTopic(topic, waiting));
  }

  /** The earliest pending messages. Large messages make the list shorter than `limit`. */
  async list({ topic, id, limit = DEFAULT_PAGE_LIMIT }: DelayedQuery = {}): Promise<DelayedList> {
    const journal = await this.readyJournal();
    if (journal === undefined) return { pending: 0, items: [], problems: this.problems };
    const select = ({ index }: DelayState): Pending[] => {
      if (id !== undefined)
        return (topic === undefined ? index.topics : [topic]).flatMap((each) => index.candidates(each, id));
      return topic === undefined ? index.earliestOfAll(limit) : index.earliest(topic, limit);
    };
    const entries = await journal.read((state) => withinBytes(select(state).slice(0, limit), APPEND_MAX_BYTES));
    const items = entries
      .filter((each) => each.topic === (topic ?? each.topic) && each.id === (id ?? each.id))
      .map((each) => ({
        topic: each.topic,
        id: each.id,
        deliverAt: each.deliverAt,
        state: each.from === undefined ? ('waiting' as const) : ('releasing' as const),
        message: each.message.toString(),
      }));
    const pending = topic === undefined ? this.pending : journal.state.index.countOf(topic);
    return { pending, items, problems: this.problems };
  }

  /**
   * Resolves when this node has read the log and, if it is the leader, has tried to release every due message.
   * @internal for test clocks
   */
  async settled(): Promise<void> {
    await this.polling;
    await this.poll();
    // Retries whose wait has just ended start first.
    await setImmediate();
    await this.releaser?.settled();
  }

  /** Reads the log in the background, so that a large one delays neither startup nor ordinary publishes. */
  async onApplicationBootstrap(): Promise<void> {
    this.timer ??= setInterval(() => void this.poll(), POLL_MS).unref();
    await this.find();
    void this.poll();
  }

  /** Stops releasing. Messages are still accepted until the HTTP server has closed. */
  async onModuleDestroy(): Promise<void> {
    clearInterval(this.timer);
    this.timer = undefined;
    if (this.isLoading) await this.log?.journal.close();
    await this.polling;
    await this.releaser?.stop();
    await this.stepDown;
    await this.membership?.leave();
    this.membership = this.releaser = undefined;
  }

  /** Lets the messages in flight reach the log before it closes. */
  async beforeApplicationShutdown(): Promise<void> {
    await this.log?.writer.idle();
  }

  private async isAnyInTopic(topic: string, copies: readonly DelayedEntry[]): Promise<boolean> {
    const topicQueue = await this.topicQueues.open(topic);
    await topicQueue.refresh();
    for (const { id, message } of copies)
      if (await isRepeat(heldMessageOf(topic, id, message), topicQueue)) return true;
    return false;
  }

  private deliverAtOf({ delay }: Message): number {
    if (delay === undefined)
      throw new PublishRefusedError(400, 'delayMs', 'a delayed message needs "deliverAt" or "delayMs"');
    const { maxMs } = this.settings.delay;
    const nowMs = this.topicQueues.clock.now();
    const deliverAt = delay.deliverAt === undefined ? Math.ceil(nowMs + delay.delayMs) : delay.deliverAt;
    if (deliverAt - Math.ceil(nowMs) <= maxMs) return deliverAt;
    throw new PublishRefusedError(
      400,
      delay.deliverAt === undefined ? 'delayMs' : 'deliverAt',
      `the delay is longer than mmmq.broker.delay.max-ms, which is ${maxMs}`,
    );
  }

  private create(): Promise<OpenLog> {
    return (this.opening ??= this.engine
      .create(DELAY_LOG)
      .then((log) => this.attach(log))
      .finally(() => (this.opening = undefined)));
  }

  private async find(): Promise<OpenLog | undefined> {
    const log = this.log === undefined ? await this.engine.internalLog(DELAY_LOG) : undefined;
    return log === undefined ? this.log : this.attach(log);
  }

  private attach(log: TopicLog): OpenLog {
    if (this.log !== undefined) return this.log;
    const journal = new DelayJournal(log, this.logger, (dueAt) => this.releaser?.notify(dueAt));
    this.log = { journal, writer: new DelayWriter(journal, this.settings.delay.maxPending) };
    log.onArrival(() => (log.isShared ? void this.poll() : undefined));
    void this.poll();
    return this.log;
  }

  private async readyJournal(): Promise<DelayJournal | undefined> {
    const log = await this.find();
    if (log?.journal.isReady === false) await this.loaded(log);
    return log?.journal;
  }

  /** Requests share one wait, so they keep their order. */
  private loaded({ journal }: OpenLog): Promise<void> {
    if (this.loading !== undefined) return this.loading;
    const timeout = new WaitEnd();
    const tooLong = systemClock.sleep(REBUILD_WAIT_MS, timeout).then(() => {
      throw new MmmqError(ErrorCode.CLOSED, 'the broker is still reading its delayed messages; retry later');
    });
    return (this.loading = Promise.race([journal.sync(), tooLong]).finally(() => {
      timeout.end();
      this.loading = undefined;
    }));
  }

  /** Never rejects. Does nothing before bootstrap and after shutdown has begun. */
  private async poll(): Promise<void> {
    if (this.timer === undefined) return;
    await (this.polling ??= this.follow().finally(() => (this.polling = undefined)));
  }

  private async follow(): Promise<void> {
    // `polling` is set first, because finding the log polls.
    await undefined;
    try {
      const journal = (await this.find())?.journal;
      await journal?.sync();
      // Only a node that has read the log offers to lead, so a restart does not hold up releases.
      if (journal !== undefined && this.timer !== undefined)
        this.membership ??= await this.engine.lead('delay', (leadership) => this.lead(journal, leadership));
      this.pollProblem = undefined;
    } catch (error) {
      if (this.timer === undefined) return;
      const problem = `cannot read the delayed messages: ${errorMessage(error)}`;
      if (this.pollProblem === undefined) this.logger.error(`${problem}; retrying`);
      this.pollProblem = problem;
    }
  }

  private lead(journal: DelayJournal, leadership: Leadership): void {
    const { engine, topicQueues, logger } = this;
    const { clock } = topicQueues;
    const { compactBytes } = this.settings.delay;
    const releaser = new Releaser({ engine, journal, topicQueues, leadership, clock, logger, compactBytes });
    const end = (): void => {
      if (this.releaser === releaser) this.releaser = undefined;
      this.stepDown = Promise.all([this.stepDown, releaser.stop().then(() => leadership.release())]);
    };
    if (this.timer === undefined || leadership.revoked.aborted) return end();
    leadership.revoked.addEventListener('abort', end);
    this.releaser = releaser;
    releaser.notify(-Infinity);
  }
}

function assertValid(field: string, rule: string | undefined): void {
  if (rule !== undefined) throw new PublishRefusedError(400, field, rule);
}
