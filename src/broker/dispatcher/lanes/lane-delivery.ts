import type { WaitSignal } from '../../../common/async/index.js';
import { errorMessage, isTrimmed, type LogEntry } from '../../../core/index.js';
import { logPrefix } from '../dispatcher.runtime.js';
import { MessageSender } from '../message.sender.js';
import { isHalted } from '../directives.js';
import { Retrier, type Retry, type RetryingWorker } from '../retrier.js';
import type { StuckHead, WorkerCounters } from '../subscription.js';
import { TopicDelivery, type AsLane, type DeliveryDependencies } from '../topic-delivery.js';
import type { LaneReader } from './lane-reader.js';
import type { Lane } from './lane-table.js';

/** What a delivery needs of its topic's worker. */
export interface LaneOwner {
  readonly counters: WorkerCounters;
  /** Ends when the directives change, and on shutdown. */
  readonly waits: WaitSignal;
  /** Makes the verdict on the lane's head durable. Safe to retry. */
  commitHead(lane: Lane): Promise<void>;
  /** Called before and after each backoff. */
  setBackingOff(isBackingOff: boolean): void;
  /** @returns whether the failures of this delivery are logged */
  onStuck(delivery: LaneDelivery): boolean;
}

/**
 * Delivers the head of one lane, with its own attempts and backoff. A lane is a small topic in topic order, so
 * {@link TopicDelivery} handles the verdicts.
 *
 * An attempt keeps its permit until its verdict is durable. That is why a crash repeats at most `concurrency` messages.
 */
export class LaneDelivery implements RetryingWorker {
  readonly offset: number;
  readonly retrier: Retrier;
  isQuiet = false;
  private readonly sender: MessageSender;
  private readonly delivery: TopicDelivery;
  /** The permit that it holds. A resend holds one of each kind. */
  private permit: 'first' | 'resend' | undefined;
  private isSkipping = false;

  constructor(
    private readonly deps: DeliveryDependencies,
    private readonly owner: LaneOwner,
    private readonly reader: LaneReader,
    readonly lane: Lane,
  ) {
    this.offset = lane.head;
    this.sender = new MessageSender(deps);
    this.retrier = new Retrier(this, deps.dispatcher.backoff, deps.runtime);
    const asLane: AsLane = {
      offset: lane.head,
      counters: owner.counters,
      commit: () => owner.commitHead(lane),
      tryDeadLetter: (write) => this.tryDeadLetter(write),
    };
    this.delivery = new TopicDelivery(deps, this.sender, this.retrier, asLane);
  }

  get isStopping(): boolean {
    return this.deps.stopping.aborted;
  }

  get hasDirective(): boolean {
    const { group, topicQueue } = this.deps;
    return isHalted(group.directives) || group.directives.skips.get(topicQueue.topic) === this.offset;
  }

  get logPrefix(): string {
    return logPrefix(this.deps.dispatcher.name, this.deps.topicQueue.topic, this.offset);
  }

  get asStuck(): StuckHead {
    const { offset, lane, sender, retrier } = this;
    const { nextTryAt, problem } = retrier;
    return { offset, key: lane.key, attempts: sender.attemptsOf(offset), nextTryAt, problem };
  }

  setBackingOff(isBackingOff: boolean): void {
    if (isBackingOff) this.sender.releaseMessages();
    this.owner.setBackingOff(isBackingOff);
  }

  onProblem(): void {
    this.isQuiet = !this.owner.onStuck(this);
  }

  /**
   * Sends the message until it is finished, deleted, or a directive intervenes. The caller holds the first permit.
   * @throws {Stopped} on shutdown, or if the claim has ended
   * @throws {Superseded} if a directive arrived during an attempt
   */
  async run(): Promise<void> {
    this.permit = 'first';
    this.isSkipping = false;
    for (let run = 1; ; run += 1) {
      let retry: Retry | undefined;
      try {
        retry = await this.attempt(run);
      } finally {
        this.sender.releaseMessages();
        this.releasePermit();
      }
      if (retry === undefined) return;
      await this.retrier.afterAttempt(retry);
      if (this.hasDirective || !(await this.acquireForResend())) return;
    }
  }

  /** Makes a dead letter of the message without another attempt. */
  skip(): Promise<void> {
    this.isSkipping = true;
    return this.delivery.skip(this.offset);
  }

  private async attempt(run: number): Promise<Retry | undefined> {
    const { claim, topicQueue } = this.deps;
    if (this.offset < topicQueue.firstOffset) return undefined;
    let entry: LogEntry;
    try {
      entry = this.reader.held(this.offset) ?? (await this.reader.readOne(this.offset));
    } catch (error) {
      if (isTrimmed(error)) await claim.log.refresh().catch(() => undefined);
      // An unreadable message waits without a permit, like one that the consumer cannot handle.
      return this.offset < topicQueue.firstOffset
        ? undefined
        : { run, problem: `reading failed (${errorMessage(error)})` };
    }
    this.sender.hold(entry);
    return await this.delivery.attempt(this.offset);
  }

  /** A dead letter that cannot be written waits like a resend, so that it does not stop the other keys and topics. */
  private async tryDeadLetter<T>(write: () => Promise<T>): Promise<T> {
    // A directive or a shutdown ends the wait for a permit. The write then goes ahead, as that of a skip does.
    if (this.permit === undefined && !this.isSkipping) await this.acquireForResend();
    try {
      return await write();
    } catch (error) {
      this.releasePermit();
      throw error;
    }
  }

  private releasePermit(): void {
    const { permits, resendPermits } = this.deps.group;
    if (this.permit !== undefined) permits.release();
    if (this.permit === 'resend') resendPermits.release();
    this.permit = undefined;
  }

  /** Resends get at most half of the permits, so that failing keys cannot crowd out the others. */
  private async acquireForResend(): Promise<boolean> {
    const { permits, resendPermits } = this.deps.group;
    const options = { signal: this.owner.waits };
    if ((await resendPermits.acquireUpTo(1, options)) === 0) return false;
    if ((await permits.acquireUpTo(1, options)) === 1) this.permit = 'resend';
    else resendPermits.release();
    return this.permit !== undefined;
  }
}
