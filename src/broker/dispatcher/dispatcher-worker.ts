import { WaitEnd } from '../../common/async/index.js';
import type { ConsumerClient } from '../../core/index.js';
import { BatchSender } from './batch.sender.js';
import { transition, WorkerState } from './dispatcher-worker.state.js';
import { logger, logPrefix } from './dispatcher.logger.js';
import type { WorkerRuntime } from './dispatcher.runtime.js';
import { MessageSender } from './message.sender.js';
import { isHalted } from './orders.js';
import { Retrier, type Retry, type RetryingWorker } from './retrier.js';
import type { Sender } from './sender.js';
import { ClaimEnded, Stopped, Superseded } from './stopped.js';
import type { Subscription, WorkerCounters, WorkerStatus } from './subscription.js';
import { TopicDelivery, type Assignment, type DeliveryDependencies, type WorkerOptions } from './topic-delivery.js';
import type { WorkerGroup } from './worker-group.js';

const STOPPED = new Stopped();

/** How long shutdown waits for the attempt in flight and its commit. */
export const STOP_GRACE_MS = 5_000;
/** How long shutdown waits for an aborted attempt. */
const ABORT_GRACE_MS = 1_000;

/**
 * Delivers one topic to one dispatcher's consumer, for as long as it has the claim: in order, at least once, one
 * message or batch at a time. This class decides when to run and what to do next. `TopicDelivery` has the steps.
 *
 * A new message or order wakes the worker, which runs until the topic is drained and never polls (see `WorkerState`).
 *
 * Failures are retried with backoff indefinitely; a disk or consumer outage never skips a message. A waiting or idle
 * worker holds no message in memory, because thousands may wait for one consumer. It rereads after the wait.
 *
 * The workers of a dispatcher share a semaphore that limits concurrent reads and sends. Waiting for a permit does not
 * count toward the attempt's timeout.
 */
export class DispatcherWorker implements RetryingWorker {
  /** Signalled on shutdown or when the claim is lost: waits end and no new message is sent. */
  private readonly stopping = new WaitEnd(STOPPED);
  private readonly deps: DeliveryDependencies;
  /** Holds messages in memory only in DRAINING, and not while waiting for a permit. */
  private readonly sender: Sender;
  private readonly retrier: Retrier;
  private readonly delivery: TopicDelivery;

  private state: WorkerState = WorkerState.IDLE;
  private appliedMoveId: string | undefined;
  private drained: Promise<void> | undefined;
  private unsubscribe: (() => void) | undefined;

  constructor(
    dispatcher: WorkerOptions,
    { topicQueue, claim }: Assignment,
    client: ConsumerClient,
    runtime: WorkerRuntime,
    group: WorkerGroup,
  ) {
    const deps = { dispatcher, topicQueue, claim, client, runtime, group, stopping: this.stopping };
    const { batch, backoff } = dispatcher;
    this.deps = deps;
    this.sender = batch === undefined ? new MessageSender(deps) : new BatchSender(deps, batch, group.batchBudget);
    this.retrier = new Retrier(this, backoff, runtime);
    this.delivery = new TopicDelivery(deps, this.sender, this.retrier);
  }

  get subscription(): Subscription {
    const { problem } = this.retrier;
    return {
      topic: this.deps.topicQueue.topic,
      state: this.state,
      nextOffset: this.delivery.nextOffset,
      counters: { ...this.counters },
      lastProblem: problem && { reason: problem.reason, atMs: problem.atMs },
    };
  }

  get status(): WorkerStatus {
    const { problem, isStuck, nextTryAt } = this.retrier;
    const stuck = isStuck ? { attempts: this.sender.attemptsOf(this.delivery.nextOffset ?? 0), nextTryAt } : undefined;
    return { state: this.state, problem, stuck };
  }

  get counters(): Readonly<WorkerCounters> {
    return this.delivery.counters;
  }

  get isStopping(): boolean {
    return this.stopping.aborted;
  }

  get hasOrder(): boolean {
    return isHalted(this.deps.group.orders) || this.mustSkip;
  }

  /** The offset that the dispatcher's current move sets for this topic, until the worker has committed it. */
  get pendingMove(): number | undefined {
    const { move } = this.deps.group.orders;
    return move?.id === this.appliedMoveId ? undefined : move?.offsets.get(this.deps.topicQueue.topic);
  }

  get logPrefix(): string {
    return logPrefix(this.deps.dispatcher.name, this.deps.topicQueue.topic, this.delivery.nextOffset);
  }

  /** Creates the checkpoint if needed, then delivers stored and new messages. Call once. */
  start(): void {
    const { topicQueue, claim } = this.deps;
    this.unsubscribe = topicQueue.onArrival(() => this.wake());
    // The listener is never removed: it goes with the claim, and a reference to it would cost memory for every topic.
    claim.revoked.addEventListener('abort', () => this.loseClaim());
    if (claim.revoked.aborted) this.loseClaim();
    this.wake();
  }

  /** Ends a backoff or a pause, so that the worker looks at its orders and tries again now. */
  nudge(): void {
    this.retrier.endWait();
    if (this.isResting) this.drained = this.drain();
  }

  /** Ends the worker and releases its claim. An attempt in flight ends first, and commits unless it is fenced. */
  loseClaim(): void {
    if (this.isStopping) return;
    this.end();
    // Deferred, because `drain` may be the caller and not have returned its promise yet.
    void Promise.resolve()
      .then(() => this.drained)
      .then(() => this.deps.claim.release())
      .then(() => this.deps.group.onClaimLost(this.deps.topicQueue.topic));
  }

  /**
   * Ends waits immediately and gives an attempt in flight 5 s to complete and commit before aborting it. Returns in
   * bounded time even if the consumer or the disk hangs.
   */
  async stop(): Promise<void> {
    this.end();
    if (this.state === WorkerState.STOPPED || (await this.drainedWithin(STOP_GRACE_MS))) return;
    this.deps.group.aborting.abort();
    if (await this.drainedWithin(ABORT_GRACE_MS)) return;
    logger.warn(`${this.logPrefix}: worker did not stop in time and was abandoned`);
  }

  setBackingOff(isBackingOff: boolean): void {
    this.setState(isBackingOff ? WorkerState.BACKING_OFF : WorkerState.DRAINING);
  }

  private get isResting(): boolean {
    return this.state === WorkerState.IDLE || this.state === WorkerState.PAUSED;
  }

  private get mustSkip(): boolean {
    const { skips } = this.deps.group.orders;
    return skips.size > 0 && skips.get(this.deps.topicQueue.topic) === this.delivery.nextOffset;
  }

  private end(): void {
    this.unsubscribe?.();
    this.unsubscribe = undefined;
    this.stopping.end();
    this.retrier.endWait();
    if (this.isResting) this.setState(WorkerState.STOPPED);
  }

  private async drainedWithin(ms: number): Promise<boolean> {
    const drained = new WaitEnd();
    await Promise.race([this.drained?.then(() => drained.end()), this.deps.runtime.clock.sleep(ms, drained)]);
    return drained.aborted;
  }

  private wake(): void {
    if (this.state === WorkerState.IDLE) this.drained = this.drain();
  }

  private async drain(): Promise<void> {
    this.setState(WorkerState.DRAINING);
    try {
      for (let step = this.nextStep(); step !== undefined; step = this.nextStep()) {
        try {
          const retry = await step;
          if (retry) await this.retrier.afterAttempt(retry);
        } catch (error) {
          if (!(error instanceof Superseded)) throw error;
        }
      }
      // There is no await since `nextStep` found nothing to do, so no message or order is missed.
      const resting = isHalted(this.deps.group.orders) ? WorkerState.PAUSED : WorkerState.IDLE;
      this.setState(this.isStopping ? WorkerState.STOPPED : resting);
    } catch (error) {
      this.setState(WorkerState.STOPPED);
      if (error instanceof ClaimEnded) this.loseClaim();
      if (!(error instanceof Stopped)) throw error;
    }
  }

  /** Starts the next step. Returns undefined if there is nothing to do. */
  private nextStep(): Promise<Retry | void> | undefined {
    const { delivery } = this;
    const { topicQueue, group } = this.deps;
    const offset = delivery.nextOffset;
    if (this.isStopping) return undefined;
    if (offset === undefined) return delivery.load();
    if (group.orders.move !== undefined) {
      const target = this.pendingMove;
      return target === undefined ? undefined : this.move(group.orders.move.id, target);
    }
    if (offset < topicQueue.firstOffset) return delivery.passDeleted(offset);
    if (offset >= topicQueue.nextOffset) return undefined;
    if (this.mustSkip) return delivery.skip(offset);
    return group.orders.isPaused ? undefined : delivery.attempt(offset);
  }

  private async move(id: string, offset: number): Promise<void> {
    await this.delivery.moveTo(offset);
    this.appliedMoveId = id;
  }

  private setState(state: WorkerState): void {
    const wasDraining = this.state === WorkerState.DRAINING;
    this.state = transition(this.state, state);
    if (state === WorkerState.DRAINING) {
      this.deps.group.activity.enter();
      return;
    }
    this.sender.releaseMessages();
    if (wasDraining) this.deps.group.activity.leave();
  }
}
