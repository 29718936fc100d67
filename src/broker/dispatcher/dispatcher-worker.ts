import { Logger } from '@nestjs/common';
import { backoffMs, WaitEnd, type Semaphore } from '../../common/async/index.js';
import { SafeLogger } from '../../common/telemetry/index.js';
import {
  ErrorCode,
  errorMessage,
  isDeadLetterTopic,
  MmmqError,
  type ConsumerClient,
  type DeliveryTarget,
} from '../../core/index.js';
import { deadLetterOf, type DeadLetter } from '../../message/index.js';
import type { DispatcherSettings } from '../settings/index.js';
import type { TopicQueue } from '../topic-queue/index.js';
import type { BatchBudget } from './batch-budget.js';
import { BatchSender } from './batch.sender.js';
import { transition, WorkerState } from './dispatcher-worker.state.js';
import type { DispatcherRuntime } from './dispatcher.runtime.js';
import { MessageSender } from './message.sender.js';
import type { CorruptEntry, Sender, SendResult } from './sender.js';
import { Stopped } from './stopped.js';
import type { ConsumerResponse, InvalidResponseVerdict, NackVerdict } from './verdict.js';

/** The settings of the worker's dispatcher. */
export interface WorkerOptions extends Pick<
  DispatcherSettings,
  'name' | 'timeoutMs' | 'maxResends' | 'backoff' | 'batch'
> {
  readonly host: DeliveryTarget;
}

/** Limits shared by all workers of a dispatcher. */
export interface WorkerLimits {
  readonly permits: Semaphore;
  readonly batchBudget: BatchBudget;
  /** Aborted when the shutdown grace period ends. Shared, because each controller takes almost 1 KB. */
  readonly aborting: AbortController;
}

type DispatchedTopicQueue = Pick<
  TopicQueue,
  'topic' | 'nextOffset' | 'read' | 'checkedFrom' | 'onArrival' | 'committed' | 'commit'
>;

/** Totals since the worker was created. */
export interface WorkerCounters {
  /** Messages that the consumer acknowledged. */
  delivered: number;
  /** Messages that became dead letters. */
  deadLettered: number;
  /** Messages of a `dlq.` topic that were skipped after their final NACK. They stay in that topic. */
  passed: number;
  /** Entries skipped because of a checksum mismatch. */
  skippedCorrupt: number;
  /** NACK responses. */
  nacked: number;
  /** Attempts with an invalid or missing response. */
  improper: number;
}

/** The final outcome of a message. */
type Outcome = 'delivered' | 'deadLettered' | 'passed' | 'skippedCorrupt';

/** The final NACK of a message. `cause` is written by the broker and is safe to log. */
interface Rejection extends Pick<DeadLetter, 'attempts' | 'reason' | 'answer'> {
  readonly cause: string;
}

/** A pending retry. It holds neither the message nor the response, so a waiting worker retains neither. */
interface Retry {
  /** The number of consecutive failures, from 1. */
  readonly run: number;
  readonly problem: string;
  readonly retryAfterMs?: number | undefined;
}

/** A snapshot of a dispatcher's subscription to one topic. */
export interface Subscription {
  readonly topic: string;
  readonly state: WorkerState;
  /** The next offset to deliver. Undefined until the checkpoint has been read or created. */
  readonly nextOffset: number | undefined;
  readonly counters: Readonly<WorkerCounters>;
  /** The last cause of a backoff, at epoch milliseconds `atMs`. Check `state` to see whether it still applies. */
  readonly lastProblem: { readonly reason: string; readonly atMs: number } | undefined;
}

const STOPPED = new Stopped();

/** How long shutdown waits for the attempt in flight and its commit. */
const STOP_GRACE_MS = 5_000;
/** How long shutdown waits for an aborted attempt. */
const ABORT_GRACE_MS = 1_000;

/** At the maximum backoff, only every nth failure is logged: about every ten minutes with the defaults. */
const LOG_EVERY_FAILURES = 10;

/**
 * Delivers one topic to one dispatcher's consumer: in order, at least once, one message or batch at a time.
 *
 * A new message wakes the worker, which runs until the topic is drained and never polls (see `WorkerState`). The
 * checkpoint is the only record of progress. It is committed after a message's verdict and its dead letter, if any, and
 * before the next send. The leading ACKs of a batch share one commit. A crash before the commit repeats the last send
 * but never skips a message.
 *
 * Failures are retried with backoff indefinitely; a disk or consumer outage never skips a message. A waiting or idle
 * worker holds no message in memory, because thousands may wait for one consumer. It rereads after the wait.
 *
 * The workers of a dispatcher share a semaphore that limits concurrent reads and sends. Waiting for a permit does not
 * count toward the attempt's timeout.
 */
export class DispatcherWorker {
  private readonly logger = new SafeLogger(new Logger('Dispatcher'));
  private readonly counters: WorkerCounters = {
    delivered: 0,
    deadLettered: 0,
    passed: 0,
    skippedCorrupt: 0,
    nacked: 0,
    improper: 0,
  };
  /** Signalled when shutdown starts: waits end and no new message is sent. */
  private readonly stopping = new WaitEnd(STOPPED);
  /** Holds messages in memory only in DRAINING, and not while waiting for a permit. */
  private readonly sender: Sender;

  private state: WorkerState = WorkerState.IDLE;
  private nextOffset: number | undefined;
  /** NACKs received for the message at `nextOffset`. */
  private nacks = 0;
  /** Consecutive attempts without a valid response. */
  private consecutiveInvalid = 0;
  private lastProblem: Subscription['lastProblem'];
  private drained: Promise<void> = Promise.resolve();
  private unsubscribe: (() => void) | undefined;

  constructor(
    private readonly options: WorkerOptions,
    private readonly topicQueue: DispatchedTopicQueue,
    client: ConsumerClient,
    private readonly runtime: DispatcherRuntime,
    private readonly limits: WorkerLimits,
  ) {
    const signals = { stopping: this.stopping, aborting: limits.aborting.signal };
    const deps = { dispatcher: options, topicQueue, client, clock: runtime.clock, ...signals };
    this.sender =
      options.batch === undefined ? new MessageSender(deps) : new BatchSender(deps, options.batch, limits.batchBudget);
  }

  get subscription(): Subscription {
    return {
      topic: this.topicQueue.topic,
      state: this.state,
      nextOffset: this.nextOffset,
      counters: { ...this.counters },
      lastProblem: this.lastProblem,
    };
  }

  /** Creates the checkpoint if needed, then delivers stored and new messages. Call once. */
  start(): void {
    this.unsubscribe = this.topicQueue.onArrival(() => this.wake());
    this.wake();
  }

  /**
   * Ends waits immediately and gives an attempt in flight 5 s to complete and commit before aborting it. Returns in
   * bounded time even if the consumer or the disk hangs.
   */
  async stop(): Promise<void> {
    this.unsubscribe?.();
    this.stopping.end();
    if (this.state === WorkerState.IDLE) this.setState(WorkerState.STOPPED);
    if (await this.drainedWithin(STOP_GRACE_MS)) return;
    this.limits.aborting.abort();
    if (await this.drainedWithin(ABORT_GRACE_MS)) return;
    this.logger.warn(`${this.logPrefix(this.nextOffset)}: worker did not stop in time and was abandoned`);
  }

  private async drainedWithin(ms: number): Promise<boolean> {
    const drained = new WaitEnd();
    await Promise.race([this.drained.then(() => drained.end()), this.runtime.clock.sleep(ms, drained)]);
    return drained.aborted;
  }

  private wake(): void {
    if (this.state !== WorkerState.IDLE) return;
    this.setState(WorkerState.DRAINING);
    this.drained = this.drain();
  }

  private async drain(): Promise<void> {
    try {
      const { name } = this.options;
      this.nextOffset ??= await this.retryForever('cannot read or create the checkpoint', () =>
        this.topicQueue.committed(name),
      );
      while (this.nextOffset < this.topicQueue.nextOffset) {
        const wait = await this.process(this.nextOffset);
        if (wait !== undefined) await this.backOff(wait.run, 'warn', wait.problem, wait.retryAfterMs);
      }
      // There is no await since the last check of `nextOffset`, so no message is missed. The next one finds IDLE.
      this.setState(this.stopping.aborted ? WorkerState.STOPPED : WorkerState.IDLE);
    } catch (error) {
      this.setState(WorkerState.STOPPED);
      if (!(error instanceof Stopped)) throw error;
    }
  }

  /**
   * Runs one attempt and handles its result, except for the backoff. Commits the acknowledged messages first, then
   * applies the verdict on the next one. A failed commit does not cause a resend.
   */
  private async process(offset: number): Promise<Retry | undefined> {
    const sent = await this.send(offset);
    if (sent.corrupt !== undefined) {
      await this.commit(offset + 1, this.skip(sent.corrupt));
      return undefined;
    }
    const { count, verdicts } = sent;
    const { acks, other, answer } = verdicts;
    if (acks > 0 || other?.kind === 'nack') this.noteValidResponse(offset);
    const next = offset + acks;
    if (acks > 0) await this.commit(next, 'delivered');
    if (other?.kind === 'improper') return this.afterInvalidResponse(next, count, other);
    if (other?.kind === 'nack') return await this.afterNack(next, other, answer);
    return undefined;
  }

  private send(offset: number): Promise<SendResult> {
    return this.retryForever('reading failed', () => {
      if (!this.limits.permits.hasFree) this.sender.releaseMessages();
      return this.limits.permits.run(() => this.sender.send(offset), { signal: this.stopping });
    });
  }

  private async commit(nextOffset: number, outcome: Outcome): Promise<void> {
    await this.retryForever('the commit failed', () => this.topicQueue.commit(this.options.name, nextOffset));
    this.counters[outcome] += nextOffset - (this.nextOffset ?? 0);
    this.nextOffset = nextOffset;
    this.nacks = 0;
  }

  private skip(entry: CorruptEntry): Outcome {
    this.logger.error(`${this.logPrefix(entry.offset)}: corrupt entry skipped (${entry.corruption})`);
    return 'skippedCorrupt';
  }

  private noteValidResponse(offset: number): void {
    if (this.consecutiveInvalid > 0) {
      this.logger.log(
        `${this.logPrefix(offset)}, attempt ${this.sender.attemptsOf(offset)}: the consumer has recovered`,
      );
    }
    this.consecutiveInvalid = 0;
  }

  private afterInvalidResponse(offset: number, count: number, { reason, retryAfterMs }: InvalidResponseVerdict): Retry {
    // An attempt aborted by shutdown is not the consumer's failure.
    if (this.limits.aborting.signal.aborted) throw new Stopped();
    this.counters.improper += 1;
    const run = (this.consecutiveInvalid += 1);
    const attempt = `attempt ${this.sender.attemptsOf(offset)}${count > 1 ? ` with ${count} messages` : ''}`;
    return {
      run,
      problem: `${attempt}: no valid response from ${this.options.host.url(this.sender.path)} (${reason})`,
      retryAfterMs,
    };
  }

  private async afterNack(
    offset: number,
    { retry, reason }: NackVerdict,
    answer: ConsumerResponse | undefined,
  ): Promise<Retry | undefined> {
    const { maxResends } = this.options;
    const attempts = this.sender.attemptsOf(offset);
    this.counters.nacked += 1;
    const run = (this.nacks += 1);
    if (retry && run <= maxResends)
      return { run, problem: `attempt ${attempts}: NACK, resend ${run} of ${maxResends} follows` };
    const cause = retry ? `NACK after ${maxResends} resends` : 'NACK with retry: false';
    const outcome = await this.giveUp(offset, { attempts, cause, reason: reason || cause, answer });
    await this.commit(offset + 1, outcome);
    return undefined;
  }

  private async giveUp(offset: number, rejection: Rejection): Promise<Outcome> {
    const { topic } = this.topicQueue;
    if (isDeadLetterTopic(topic)) {
      // Dead-lettering a dead letter would loop forever if a dispatcher reads its own dead-letter topic.
      this.logger.error(
        `${this.logPrefix(offset)}, attempt ${rejection.attempts}: ${rejection.cause}; skipped, it stays in ${topic}`,
      );
      return 'passed';
    }
    return await this.retryForever('cannot write the dead letter', () => this.writeDeadLetter(offset, rejection));
  }

  /** The dead letter must be durable before the checkpoint moves past the message. */
  private async writeDeadLetter(offset: number, { cause, ...rejection }: Rejection): Promise<Outcome> {
    const entry = await this.sender.read(offset);
    if (entry.corruption !== undefined) return this.skip(entry);
    const { name: dispatcher } = this.options;
    const deadLetter = deadLetterOf({
      ...rejection,
      dispatcher,
      topic: this.topicQueue.topic,
      offset,
      message: entry.payload,
    });
    const kept = await this.runtime.topicQueues.append(deadLetter);
    this.logger.error(
      `${this.logPrefix(offset)}, attempt ${rejection.attempts}: ${cause}; dead letter at ${kept.topic}, ` +
        `offset ${kept.offset}`,
    );
    return 'deadLettered';
  }

  /**
   * Retries `action` with backoff until it succeeds.
   * @throws {Stopped} on shutdown, or if the log is closed
   */
  private async retryForever<T>(failure: string, action: () => Promise<T>): Promise<T> {
    for (let run = 1; ; run += 1) {
      try {
        return await action();
      } catch (error) {
        if (error instanceof Stopped) throw error;
        if (error instanceof MmmqError && error.code === ErrorCode.CLOSED) throw new Stopped();
        await this.backOff(run, 'error', `${failure} (${errorMessage(error)})`);
      }
    }
  }

  /**
   * Waits before the next try, longer after each consecutive failure. Logs while the delay grows and then every tenth
   * time, so that a lasting failure stays visible without flooding the log.
   * @param run the number of consecutive failures, from 1
   * @param retryAfterMs the delay the consumer requested; it can only lengthen the wait, up to `backoff.maxMs`
   * @throws {Stopped} immediately on shutdown
   */
  private async backOff(run: number, level: 'warn' | 'error', problem: string, retryAfterMs = 0): Promise<void> {
    const { backoff } = this.options;
    const { clock, random } = this.runtime;
    this.lastProblem = { reason: problem, atMs: clock.now() };
    if (this.stopping.aborted) throw new Stopped();

    const waitMs = Math.max(
      backoffMs(run, backoff, { random }),
      backoffMs(1, { initialMs: retryAfterMs, maxMs: backoff.maxMs }, { random }),
    );
    const shouldLog =
      run === 1 ||
      run % LOG_EVERY_FAILURES === 0 ||
      backoffMs(run, backoff, { jitter: 0 }) > backoffMs(run - 1, backoff, { jitter: 0 });
    if (shouldLog)
      this.logger[level](`${this.logPrefix(this.nextOffset)}: ${problem}; next try in ${Math.round(waitMs)} ms`);

    this.setState(WorkerState.BACKING_OFF);
    await clock.sleep(waitMs, this.stopping);
    if (this.stopping.aborted) throw new Stopped();
    this.setState(WorkerState.DRAINING);
  }

  private setState(state: WorkerState): void {
    this.state = transition(this.state, state);
    if (state !== WorkerState.DRAINING) this.sender.releaseMessages();
  }

  /** The log prefix. Never includes message content. */
  private logPrefix(offset: number | undefined): string {
    return (
      `dispatcher ${this.options.name}, topic ` +
      `${this.topicQueue.topic}${offset === undefined ? '' : `, offset ${offset}`}`
    );
  }
}
