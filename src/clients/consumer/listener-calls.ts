import { type Clock, isSliceOver, nextCallTurn, Semaphore, WaitEnd } from '../../foundation/common/async/index.js';
import { CallDeadline } from './call-deadline.js';
import { CallSlots } from './call-slots.js';
import type { ConsumerLog } from './consumer-log.js';
import type { ConsumerSettings } from './consumer.options.js';
import { type Delivery, inboundMessageOf, isResendOf } from './delivery.reader.js';
import { KeyOrderWatch } from './key-order.watch.js';
import { LateVerdicts } from './late-verdicts.js';
import { ListenerCall } from './listener-call.js';
import type { MessageExecutor } from './message.executor.js';
import { SharedLimitWatch } from './shared-limit.watch.js';
import { RETRY_SOON_MS, stackOf, STOPPING, type Verdict, verdictOf } from './verdict.js';

/** How long shutdown waits after aborting the signals. */
const ABORT_GRACE_MS = 1_000;

const OVERLOADED: Verdict = {
  kind: 'later',
  ms: RETRY_SOON_MS,
  reason: 'too many deliveries in progress; retry later',
};
const FAILED: Verdict = { kind: 'later', reason: 'the consumer failed unexpectedly; see its log' };

/**
 * The unfinished calls of a consumer. A call waits for the previous one of its lane, then for a slot, and then runs
 * until its listener returns or is abandoned. Its timeout starts when it runs.
 */
export class ListenerCalls {
  readonly slots: CallSlots;
  readonly late = new LateVerdicts();
  abandoned = 0;
  private readonly keyOrder = new KeyOrderWatch();
  private sharedLimit: SharedLimitWatch;
  private readonly unfinished = new Set<ListenerCall>();
  private readonly byPosition = new Map<string, ListenerCall>();
  /** The lanes that a call holds, each with the calls that wait for it. */
  private readonly lanes = new Map<string, Semaphore>();
  /** Set from the start of the shutdown. Ends when no call is left. */
  private drained: WaitEnd | undefined;

  constructor(
    private readonly settings: ConsumerSettings,
    private readonly executor: MessageExecutor,
  ) {
    this.slots = new CallSlots(settings.concurrency);
    this.sharedLimit = new SharedLimitWatch(settings.concurrency);
  }

  get isStopping(): boolean {
    return this.drained !== undefined;
  }

  liftLimit(limit: number): void {
    this.slots.raise(limit);
    this.sharedLimit = new SharedLimitWatch(limit);
  }

  /** The unfinished call for a message that is sent again. */
  find(delivery: Delivery, index: number, position: string | undefined): ListenerCall | undefined {
    const call = this.byPosition.get(position ?? '');
    if (call === undefined || call.isSuperseded || !isResendOf(delivery, call.delivery, true)) return undefined;
    return call.bytes.equals(delivery.messages[index] as Buffer) ? call : undefined;
  }

  /** @throws {InvalidDeliveryError} if the message is malformed */
  begin(delivery: Delivery, index: number, position: string | undefined, clock: Clock): ListenerCall {
    const call = new ListenerCall(delivery, index, position, clock);
    this.unfinished.add(call);
    if (call.position !== undefined) {
      call.previous = this.byPosition.get(call.position);
      if (call.previous !== undefined) call.previous.isSuperseded = true;
      this.byPosition.set(call.position, call);
    }
    void this.run(call);
    return call;
  }

  /**
   * A request stops waiting for an unfinished call.
   * @param disconnected set if the dispatcher has gone, instead of being told to ask again
   */
  leave(call: ListenerCall, disconnected: AbortSignal | undefined): void {
    if (call.waiters > 0) return;
    if (call.deadline === undefined) return disconnected && this.dropQueued(call);
    // The dispatcher no longer keeps other calls away from this one.
    const lane = call.lane ?? call.position;
    if (lane !== undefined && !this.lanes.has(lane)) this.hold(call, lane);
    if (disconnected !== undefined) call.deadline.expire(disconnected.reason);
  }

  /** Drops the queued calls. Running ones get the grace period before their signals abort, and a second to end. */
  async stop(clock: Clock): Promise<void> {
    const drained = (this.drained = new WaitEnd());
    for (const call of this.unfinished) if (call.deadline === undefined) this.finish(call, STOPPING);
    if (this.unfinished.size === 0) return;
    await clock.sleep(this.settings.shutdownGraceMs, drained);
    for (const call of this.unfinished) call.deadline?.abort(new Error('the application is shutting down'));
    await clock.sleep(ABORT_GRACE_MS, drained);
    if (drained.aborted) return;
    const { size } = this.unfinished;
    this.log.logger.warn(
      `${size === 1 ? '1 delivery' : `${size} deliveries`} did not finish before the shutdown timeout, and will be ` +
        'retried; raise the option shutdownGraceMs (in MmmqModule, under events) to give listeners more time',
    );
    // Their timers and connections would keep the process alive.
    for (const call of this.unfinished) this.finish(call, STOPPING);
  }

  private async run(call: ListenerCall): Promise<void> {
    const { delivery, ended } = call;
    // In no order, a message still does not overlap with itself.
    const lane = call.lane ?? (call.previous?.bytes.equals(call.bytes) === true ? call.position : undefined);
    const queue = lane === undefined ? undefined : this.lanes.get(lane);
    if (queue === undefined && call.isOrdered) this.hold(call, lane as string);
    if (queue !== undefined && (await queue.acquireUpTo(1, { signal: ended })) === 1) call.heldLane = lane;
    if (ended.aborted) return this.release(call);
    const { hasWaiters } = this.slots;
    call.slot = this.slots.request(delivery.dispatcher, delivery.topic);
    if (call.slot.granted !== undefined) {
      this.sharedLimit.onWait(!hasWaiters, call.clock.monotonicMs(), this.log);
      await call.slot.granted;
      this.sharedLimit.check(call.clock.monotonicMs(), this.log);
    }
    if (isSliceOver()) await nextCallTurn();
    if (call.verdict !== undefined) return;

    const verdict = await this.execute(call);
    if (call.verdict === undefined) this.finish(call, verdict);
    // Otherwise a listener that always needs longer than the abandon limit would succeed again and again.
    else if (verdict.kind === 'ack' && !call.isSuperseded) this.late.add(delivery, call.index, verdict, true);
  }

  private async execute(call: ListenerCall): Promise<Verdict> {
    const { delivery, index, clock } = call;
    this.keyOrder.noteStart(call, this.log);
    const deadline = (call.deadline = new CallDeadline({
      clock,
      timeoutMs: delivery.timeoutMs,
      abandonAfterTimeouts: this.settings.abandonAfterTimeouts,
      onTimeout: () => this.logTimeout(call),
      onAbandon: (afterMs) => this.abandon(call, afterMs),
    }));
    try {
      const verdict = verdictOf(await this.executor.execute(inboundMessageOf(delivery, index, call.message, deadline)));
      // A delay shows that the listener itself asked to retry later.
      const isTimedOut = verdict.kind === 'later' && verdict.ms === undefined && deadline.aborted && !this.isStopping;
      return isTimedOut ? { ...verdict, report: { call: 'timed-out' } } : verdict;
    } catch (error) {
      this.log.logger.error('a delivery failed unexpectedly', stackOf(error));
      return FAILED;
    }
  }

  private get log(): ConsumerLog {
    return this.executor.log;
  }

  private logTimeout(call: ListenerCall): void {
    const context = this.executor.contextNameOf(call.delivery.dispatcher);
    const option = this.log.isLocal ? 'the option timeoutMs' : "the dispatcher's timeout";
    this.log.logger.warn(
      `${describe(call, this.log)}: the listener is still running and its signal has aborted; ` +
        `if it needs more time, raise ${option} or call ${context}.extend(ms)`,
    );
  }

  private abandon(call: ListenerCall, afterMs: number): void {
    this.abandoned += 1;
    const context = this.executor.contextNameOf(call.delivery.dispatcher);
    this.log.logger.error(
      `${describe(call, this.log)}: the listener has not returned after ${afterMs} ms and is abandoned; it may ` +
        `overlap with later calls; pass ${context}.signal to what it waits for, or raise the option ` +
        'abandonAfterTimeouts',
    );
    this.finish(call, { kind: 'later', reason: 'the listener was abandoned', report: { call: 'abandoned', afterMs } });
  }

  /** Logs the cause, because the dispatcher has disconnected and will not see the response. */
  private dropQueued(call: ListenerCall): void {
    const running = [...this.unfinished].filter(({ deadline }) => deadline !== undefined);
    const abortedCount = running.filter(({ deadline }) => deadline?.aborted).length;
    const cause =
      call.slot === undefined
        ? 'an earlier call for its key or topic is still running'
        : `${running.length} deliveries are in progress (the limit of option concurrency), ` +
          `${abortedCount} of them with an aborted signal`;
    const event = this.log.isLocal
      ? 'a queued message was withdrawn'
      : 'the dispatcher disconnected while a delivery was queued';
    this.log.logger.warn(`${event}; it will be retried: ${cause}`);
    this.finish(call, OVERLOADED);
  }

  private finish(call: ListenerCall, verdict: Verdict): void {
    const { position, previous, deadline } = call;
    call.verdict = verdict;
    call.previous = undefined;
    deadline?.end();
    this.unfinished.delete(call);
    if (position !== undefined && this.byPosition.get(position) === call) {
      if (previous !== undefined && previous.verdict === undefined) this.byPosition.set(position, previous);
      else this.byPosition.delete(position);
    }
    // The response to a request that has joined the call can be lost like the first one.
    if ((call.waiters === 0 || call.isJoined) && deadline !== undefined && !call.isSuperseded)
      this.late.add(call.delivery, call.index, verdict, call.waiters === 0);
    call.ended.end();
    this.release(call);
    if (this.unfinished.size === 0) this.drained?.end();
  }

  private hold(call: ListenerCall, lane: string): void {
    this.lanes.set(lane, new Semaphore(0));
    call.heldLane = lane;
  }

  private release(call: ListenerCall): void {
    const { slot, heldLane } = call;
    call.slot = call.heldLane = undefined;
    if (slot !== undefined) this.slots.release(slot);
    if (heldLane === undefined) return;
    const queue = this.lanes.get(heldLane) as Semaphore;
    queue.release();
    if (queue.hasFree) this.lanes.delete(heldLane);
  }
}

function describe({ delivery, index }: ListenerCall, log: ConsumerLog): string {
  return log.describe({ ...delivery, offset: delivery.offset + index });
}
