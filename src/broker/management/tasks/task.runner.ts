import { setImmediate } from 'node:timers/promises';
import { Logger } from '@nestjs/common';
import { backoffMs, Semaphore, untilAborted, WaitEnd, type Backoff, type Clock } from '../../../common/async/index.js';
import { SafeLogger } from '../../../common/telemetry/index.js';
import { errorMessage, isConflict, isDeadLetterTopic, type ControlStore } from '../../../core/index.js';
import type { DeadLetter, FailedAttempt } from '../../../message/index.js';
import {
  crashLimitOf,
  crashText,
  exhaustionOf,
  isUnreachable,
  writeDeadLetter,
  type DispatcherRegistry,
  type Verdicts,
} from '../../dispatcher/index.js';
import type { TopicQueueService } from '../../topic-queue/index.js';
import type { DeadLetterLog } from '../dead-letters/index.js';
import { readLetters, readMessages, type TaskItem, type TaskItems, type TaskMessage } from './task-items.js';
import { TaskProgress } from './task-progress.js';
import { TaskSuspects } from './task-suspects.js';
import type { TaskRecord } from './task.record.js';
import { TaskSender } from './task.sender.js';
import type { StoredTask } from './task.store.js';

export interface TaskRuntime {
  readonly control: ControlStore;
  readonly topicQueues: Pick<TopicQueueService, 'topicQueue' | 'append'>;
  readonly registry: Pick<DispatcherRegistry, 'get' | 'shutdownGraceMs'>;
  readonly clock: Clock;
  /** Why a task waits for a dispatcher that this node lacks. Undefined if the task must be cancelled. */
  readonly absenceOf: (dispatcher: string) => string | undefined;
  /** Whether this node may still run the task. */
  readonly isLeader: () => boolean;
}

/** The most messages that a crash repeats, unless the dispatcher's batches are larger. */
export const MAX_UNCOMMITTED = 32;
const DISCARDS_PER_STEP = 2048;
/** A step starts no send after this time, so that progress shows and other tasks get their turn. */
const STEP_MS = 250;
/** How often a waiting task looks whether its dispatcher was paused, resumed, changed or removed. */
const POLL_MS = 100;
/** A shorter wait for the rate does not end the step, and a task may catch up on this much lateness. */
const RATE_SLACK_MS = 20;
/** How long a cancellation waits for a response. */
const RESPONSE_GRACE_MS = 1_000;
/** How long shutdown waits for the commit, after the grace period for the response. */
const COMMIT_GRACE_MS = 4_000;
/** The failed attempts that a dead letter lists. */
const MAX_HISTORY = 10;
const STORAGE_BACKOFF: Backoff = { initialMs: 100, maxMs: 10_000 };

/** The failed attempts at the task's first unfinished item. */
interface Head {
  readonly offset: number;
  attempts: number;
  nacks: number;
  invalid: number;
  history: readonly FailedAttempt[];
}

/**
 * Runs one task in steps. A step takes the lock, reads a few items, sends them, and commits. All waits for a consumer
 * are between steps, so a stuck redrive holds no message in memory and does not block a discard.
 *
 * A crash repeats the sends of the uncommitted step. It does not repeat a dead letter: the task commits before it
 * writes one, and after a restart it first looks for a letter of its own that the record does not count.
 */
export class TaskRunner {
  /** Why the task is waiting. */
  problem: string | undefined;
  private readonly logger = new SafeLogger(new Logger('Jobs'));
  private readonly progress: TaskProgress;
  private readonly suspects: TaskSuspects;
  private readonly lock: Semaphore;
  /** Ended by cancellation or shutdown. Nothing is sent after that. */
  private readonly ending = new WaitEnd();
  /** Ended when the task no longer waits for the response to its last request. */
  private readonly abandoning = new WaitEnd();
  private readonly stopping = new WaitEnd();
  private readonly finished = new WaitEnd();
  private readonly failureListeners: ((error: unknown) => void)[] = [];
  private isCancelled = false;
  private sender: TaskSender | undefined;
  private head: Head | undefined;
  /** On the monotonic clock. */
  private retryAtMs = 0;
  private rateAtMs: number;

  constructor(
    task: StoredTask,
    private readonly log: DeadLetterLog,
    private readonly runtime: TaskRuntime,
  ) {
    this.progress = new TaskProgress(task, log, runtime.control, runtime.clock);
    this.suspects = new TaskSuspects(this.progress);
    // A replay resolves no letters, so it does not have to take turns.
    this.lock = task.record.kind === 'replay' ? new Semaphore(1) : log.lock;
    this.rateAtMs = runtime.clock.monotonicMs();
  }

  get record(): TaskRecord {
    return this.progress.record;
  }

  /**
   * Runs the task until it ends or the broker stops. Call once. Never rejects.
   * @param isResumed whether an earlier runner had the task. It then queues for the lock synchronously, so all tasks
   *   that are resumed together recover before any of them sends.
   */
  async run(isResumed: boolean): Promise<void> {
    try {
      if (isResumed) await this.lock.run(() => this.recover());
      while (!this.ending.aborted && this.record.cursor < this.record.end) {
        if (await this.waitUntilReady()) await this.step();
      }
      const isDone = this.record.cursor >= this.record.end;
      if (isDone || this.isCancelled) await this.finish(isDone ? 'done' : 'cancelled');
    } catch (error) {
      this.logger.warn(`${this.logPrefix}: stopped (${errorMessage(error)}); it continues from its saved progress`);
    } finally {
      this.finished.end();
    }
  }

  /**
   * Resolves when the task has durably ended.
   * @throws if storage fails; the task sends nothing more, and keeps trying to record that
   */
  cancel(): Promise<void> {
    this.requestCancel();
    return new Promise((resolve, reject) => {
      this.failureListeners.push(reject);
      if (this.finished.aborted) resolve();
      else this.finished.addEventListener('abort', resolve);
    });
  }

  requestCancel(): void {
    if (!this.isCancelled) void this.end(RESPONSE_GRACE_MS);
    this.isCancelled = true;
  }

  /** Leaves the task running for the next leader. Returns in bounded time even if the consumer or the disk hangs. */
  async stop(): Promise<void> {
    this.stopping.end();
    await this.end(this.runtime.registry.shutdownGraceMs);
    await this.runtime.clock.sleep(COMMIT_GRACE_MS, this.finished);
  }

  private async end(graceMs: number): Promise<void> {
    this.ending.end();
    await this.runtime.clock.sleep(graceMs, this.finished);
    this.abandoning.end();
  }

  private async recover(): Promise<void> {
    if (this.record.kind !== 'discard') {
      const refused = await this.retry('cannot read the dead letters', () => this.findOwnLetter());
      if (refused !== undefined) this.progress.replace(refused);
      const dispatcher = this.runtime.registry.get(this.record.dispatcher);
      if (dispatcher?.mayBeInProcess === true)
        this.suspects.resume(Math.max(MAX_UNCOMMITTED, dispatcher.batch?.maxMessages ?? 1));
    }
    await this.commit();
  }

  /** The offset of the item for which the task wrote a dead letter after its last commit. */
  private async findOwnLetter(): Promise<number | undefined> {
    const { id, lettersFrom, cursor } = this.record;
    let found: number | undefined;
    await this.log.refresh();
    const scan = { from: lettersFrom, to: this.log.nextOffset, budget: { bytes: Number.POSITIVE_INFINITY } };
    await this.log.scan(scan, (_offset, letter) => {
      const item = letter?.job === id ? (letter.redriveOf ?? letter.offset) : -1;
      if (item >= cursor) found = item;
      return found === undefined;
    });
    return found;
  }

  /** Waits a little, and tells whether a step may start. */
  private async waitUntilReady(): Promise<boolean> {
    const { clock, registry } = this.runtime;
    // Without this, a task on an engine without I/O would never let other work run.
    await setImmediate();
    if (!this.runtime.isLeader()) this.ending.end();
    if (this.ending.aborted) return false;
    if (this.record.kind === 'discard') return this.isDue();
    const dispatcher = registry.get(this.record.dispatcher);
    if (dispatcher === undefined) {
      const absence = this.runtime.absenceOf(this.record.dispatcher);
      if (absence !== undefined) return this.waitFor(absence);
      this.isCancelled = true;
      this.ending.end();
      return false;
    }
    if (dispatcher !== this.sender?.dispatcher) {
      this.sender = new TaskSender(dispatcher, this.record, clock);
      this.retryAtMs = 0;
    }
    return dispatcher.isPaused ? this.waitFor('the dispatcher is paused') : this.isDue();
  }

  private async waitFor(problem: string): Promise<false> {
    this.problem = problem;
    this.retryAtMs = 0;
    await this.runtime.clock.sleep(POLL_MS, this.ending);
    return false;
  }

  private async isDue(): Promise<boolean> {
    const { clock } = this.runtime;
    const nowMs = clock.monotonicMs();
    if (this.retryAtMs === 0) this.problem = undefined;
    const waitMs = Math.max(this.retryAtMs, this.rateAtMs) - nowMs;
    if (waitMs > 0) await clock.sleep(Math.min(waitMs, POLL_MS), this.ending);
    return waitMs <= 0;
  }

  private async step(): Promise<void> {
    if ((await this.lock.acquireUpTo(1, { signal: this.ending })) === 0) return;
    try {
      const read = await this.read();
      if (read === undefined) return;
      if (this.record.kind === 'discard') this.discard(read.items);
      else await this.deliver(read.items);
      // Once the last item is finished, pass the entries after it that were read but not selected.
      if (this.progress.cursor > (read.items.at(-1)?.offset ?? -1))
        this.progress.cursor = Math.max(this.progress.cursor, read.next);
      if (this.progress.hasChanged) await this.commit();
    } finally {
      this.suspects.endIsolation();
      this.lock.release();
    }
  }

  /** Undefined if reading failed. The next step tries again, so that the lock is free meanwhile. */
  private async read(): Promise<TaskItems | undefined> {
    const { record, progress } = this;
    const { kind, topic, cursor, end } = record;
    const maxCount = kind === 'discard' ? DISCARDS_PER_STEP : Math.max(MAX_UNCOMMITTED, this.sender?.maxMessages ?? 1);
    try {
      if (kind !== 'replay') return await readLetters(this.log, record, maxCount);
      const queue = this.runtime.topicQueues.topicQueue(topic);
      // A repair or restore may have removed the end of the topic, or all of it.
      const storedFrom = queue === undefined || cursor >= queue.nextOffset ? end : Math.min(queue.firstOffset, end);
      if (queue !== undefined && storedFrom <= cursor)
        return this.withoutFiltered(await readMessages(queue, record, maxCount));
      this.logger.warn(`${this.logPrefix}: offsets ${cursor} to ${storedFrom - 1} were deleted before their replay`);
      progress.fail(cursor, storedFrom - cursor);
      return { items: [], next: storedFrom };
    } catch (error) {
      this.backOff((this.headAt(cursor).invalid += 1), STORAGE_BACKOFF, `reading failed (${errorMessage(error)})`);
      return undefined;
    }
  }

  /** Only a replay is filtered. A redrive sends the letters that the operator selected. */
  private withoutFiltered({ items, next }: TaskItems): TaskItems {
    const filter = this.sender?.dispatcher.headerFilter;
    return { items: items.filter(({ message }) => filter?.excludes(message?.payload) !== true), next };
  }

  private discard(items: readonly TaskItem[]): void {
    this.retryAtMs = 0;
    for (const { offset } of items) this.progress.succeed(offset);
  }

  /** Sends items in order, until one has to wait. */
  private async deliver(items: readonly TaskItem[]): Promise<void> {
    const { clock } = this.runtime;
    const sender = this.sender as TaskSender;
    const deadlineMs = clock.monotonicMs() + STEP_MS;
    for (let index = 0; index < items.length && clock.monotonicMs() < deadlineMs;) {
      const { offset, message } = items[index] as TaskItem;
      if (message === undefined) {
        this.logger.error(`${this.logPrefix}: the entry at offset ${offset} is unreadable and was not sent`);
        this.progress.fail(offset);
        index += 1;
        continue;
      }
      const crashes = this.suspects.crashesOf(offset);
      if (crashes >= crashLimitOf(sender.dispatcher)) return await this.giveUpFatal(items[index] as TaskItem, crashes);
      if (!(await this.takeTurn())) return;
      const verdicts = await this.send(sender, items.slice(index), crashes);
      if (verdicts === undefined) return;
      this.problem = undefined;
      this.retryAtMs = 0;
      for (const acknowledged of items.slice(index, index + verdicts.acks)) this.progress.succeed(acknowledged.offset);
      index += verdicts.acks;
      if (verdicts.other !== undefined) {
        if (!(await this.handleRefusal(items[index] as TaskItem, verdicts, sender))) return;
        index += 1;
      }
      // The others wait for the commit.
      if (crashes > 0) return;
    }
  }

  /** @returns undefined if the task has stopped waiting for the response */
  private async send(sender: TaskSender, items: readonly TaskItem[], crashes: number): Promise<Verdicts | undefined> {
    const { suspects } = this;
    const head = this.headAt((items[0] as TaskItem).offset);
    head.attempts = Math.max(head.attempts, crashes > 1 ? crashes : 0) + 1;
    const onAlone = async (isolated: WaitEnd): Promise<void> => {
      suspects.isolated = isolated;
      if (!sender.dispatcher.mayBeInProcess) return;
      suspects.setRunning(true);
      await this.commit();
    };
    const sending = sender.send(items, head.attempts, this.ending, crashes > 0 ? { crashes, onAlone } : undefined);
    const verdicts = await untilAborted(sending, this.abandoning);
    suspects.setRunning(false);
    const reply = verdicts && sender.lastReply;
    if (reply?.kind === 'failure' && reply.hasCrashed === true) suspects.addCrash(head.offset, sender.lastCount);
    else if (reply?.kind === 'answer' || (reply !== undefined && !isUnreachable(reply.reason))) suspects.clear();
    return verdicts;
  }

  private async giveUpFatal(item: TaskItem, crashes: number): Promise<void> {
    const reason = `${crashText(false)} during each of the last ${crashes} attempts`;
    await this.giveUp(item, { attempts: crashes, reason, answer: undefined });
    this.logger.error(`${this.logPrefix}: offset ${item.offset}: ${reason}`);
  }

  /** Tells whether the task may send now, and if so counts the send against its rate. */
  private async takeTurn(): Promise<boolean> {
    const { clock } = this.runtime;
    const { perSecond } = this.record;
    const waitMs = this.rateAtMs - clock.monotonicMs();
    if (waitMs > RATE_SLACK_MS) return false;
    if (waitMs > 0) await clock.sleep(waitMs, this.ending);
    if (this.ending.aborted || !this.runtime.isLeader() || this.sender?.dispatcher.isPaused === true) return false;
    if (perSecond !== undefined)
      this.rateAtMs = Math.max(this.rateAtMs, clock.monotonicMs() - RATE_SLACK_MS) + 1000 / perSecond;
    return true;
  }

  /** @returns true if the item is finished, false if it is sent again after a wait */
  private async handleRefusal(item: TaskItem, { other, answer }: Verdicts, sender: TaskSender): Promise<boolean> {
    const { dispatcher } = sender;
    const { backoff, maxResends, maxAttempts } = dispatcher;
    const head = this.headAt(item.offset);
    // The item was not the first of its batch.
    head.attempts ||= 1;
    if (other !== undefined) {
      const error = other.reason || 'NACK';
      const failed = { attempt: head.attempts, at: this.runtime.clock.now(), error, stack: sender.lastStack };
      head.history = [...head.history, failed].slice(-MAX_HISTORY);
    }
    const attempt = `offset ${item.offset}, attempt ${head.attempts}`;
    const exhaustion = other && exhaustionOf(maxAttempts, head.attempts, other, sender.lastCount);
    if (other?.kind !== 'nack') {
      // A pause, a cancellation, a change of the dispatcher or a restart of its consumer fails an attempt too.
      const run = dispatcher.currentRun;
      const isInterrupted = this.ending.aborted || run?.isSending !== true || run.isRestarting;
      if (exhaustion !== undefined && !isInterrupted) {
        await this.giveUp(item, { attempts: head.attempts, reason: exhaustion, answer });
        this.logger.error(`${this.logPrefix}: ${attempt}: ${exhaustion}`);
        return true;
      }
      const problem = `${attempt}: no valid response from ${dispatcher.host} (${other?.reason})`;
      if (!this.ending.aborted && !dispatcher.isPaused)
        this.backOff((head.invalid += 1), backoff, problem, other?.retryAfterMs);
      return false;
    }
    head.invalid = 0;
    head.nacks += 1;
    if (other.retry && head.nacks <= maxResends && exhaustion === undefined) {
      this.backOff(head.nacks, backoff, `${attempt}: NACK, resend ${head.nacks} of ${maxResends} follows`);
      return false;
    }
    const cause = other.retry ? (exhaustion ?? `NACK after ${maxResends} resends`) : 'NACK with retry: false';
    await this.giveUp(item, { attempts: head.attempts, reason: other.reason || cause, answer });
    this.logger.error(`${this.logPrefix}: ${attempt}: ${cause}`);
    return true;
  }

  private async giveUp(item: TaskItem, rejection: Pick<DeadLetter, 'attempts' | 'reason' | 'answer'>): Promise<void> {
    const { topic, offset, payload: message } = item.message as TaskMessage;
    // As in live delivery, a rejected dead letter gets no dead letter of its own.
    if (isDeadLetterTopic(topic)) return this.progress.fail(item.offset);
    // The commit also fails if another node has taken over the task, which then writes the letter.
    if (this.progress.hasChanged || !this.runtime.isLeader()) await this.commit();
    const { id, kind, dispatcher, createdAt } = this.record;
    const redriveOf = kind === 'redrive' ? item.offset : undefined;
    const { history } = this.headAt(item.offset);
    const letter = { ...rejection, dispatcher, topic, offset, job: id, redriveOf, history, message };
    const { topicQueues } = this.runtime;
    const occasion = topicQueues.topicQueue(this.record.topic)?.isShared === true ? `${createdAt}` : undefined;
    await this.retry('cannot write the dead letter', async (isRetry) => {
      // An append that reported a failure may have stored the letter.
      if (!isRetry || (await this.findOwnLetter()) === undefined) await writeDeadLetter(topicQueues, letter, occasion);
    });
    return this.progress.replace(item.offset);
  }

  private async finish(state: 'done' | 'cancelled'): Promise<void> {
    // Without the lock: the letters are already resolved, and another task may hold it for a whole timeout.
    await this.commit(state);
    const { delivered, failed, total } = this.record;
    this.logger.log(`${this.logPrefix}: ${state}, ${delivered} of ${total} succeeded and ${failed} failed`);
  }

  private commit(state?: TaskRecord['state']): Promise<void> {
    return this.retry('cannot save the progress', () => this.progress.commit(state));
  }

  /**
   * Retries a storage operation until it succeeds. The lock stays taken, because the letters are not resolved yet.
   * @throws the operation's error on shutdown, or if another runner has changed the record
   */
  private async retry<T>(failure: string, action: (isRetry: boolean) => Promise<T>): Promise<T> {
    for (let run = 1; ; run += 1) {
      try {
        const result = await action(run > 1);
        if (run > 1) this.problem = undefined;
        return result;
      } catch (error) {
        if (isConflict(error)) throw error;
        for (const reject of this.failureListeners.splice(0)) reject(error);
        this.report(run, `${failure} (${errorMessage(error)})`);
        await this.runtime.clock.sleep(backoffMs(run, STORAGE_BACKOFF), this.stopping);
        if (this.stopping.aborted) throw error;
      }
    }
  }

  private backOff(run: number, backoff: Backoff, problem: string, retryAfterMs = 0): void {
    this.report(run, problem);
    this.retryAtMs = this.runtime.clock.monotonicMs() + backoffMs(run, backoff, { retryAfterMs });
  }

  /** Logs the first failure and every tenth, so that a lasting one stays visible without flooding the log. */
  private report(run: number, problem: string): void {
    this.problem = problem;
    if (run === 1 || run % 10 === 0) this.logger.warn(`${this.logPrefix}: ${problem}`);
  }

  private headAt(offset: number): Head {
    if (this.head?.offset !== offset) this.head = { offset, attempts: 0, nacks: 0, invalid: 0, history: [] };
    return this.head;
  }

  private get logPrefix(): string {
    const { kind, id, dispatcher, topic } = this.record;
    return `${kind} ${id}, dispatcher ${dispatcher}, topic ${topic}`;
  }
}
