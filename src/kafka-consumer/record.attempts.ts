import { backoffMs, onAbort, WaitEnd, type Clock, type Semaphore } from '../common/async/index.js';
import { FailureCode } from '../common/inbound/index.js';
import type { SafeObserver } from '../common/telemetry/index.js';
import type { InboundMessage, Outcome } from '../consumer/index.js';
import { RecordHeader } from '../kafka/publisher/index.js';
import { ProblemCode } from './consumer-status.js';
import type { Failure } from './failure-record.js';
import { messageOf, type Defect, type InboundRecord } from './inbound-record.js';
import type { KafkaConsumerObserver } from './kafka-consumer.observer.js';
import type { SubscriptionSettings } from './kafka-consumer.settings.js';
import { RevokedError, type PartitionRun } from './partition-run.js';

export interface AttemptDependencies {
  readonly subscription: SubscriptionSettings;
  /** Never rejects because of a listener or the content. */
  readonly execute: (message: InboundMessage) => Promise<Outcome>;
  /** Shared by all partitions. */
  readonly permits: Semaphore;
  readonly observer: SafeObserver<KafkaConsumerObserver>;
  readonly clock: Clock;
}

export type Success = 'applied' | 'duplicate' | 'skipped';

/** How long a listener may take to return after its signal has aborted. */
export const ABORT_GRACE_MS = 1000;

const FAILURE_CODES = {
  retry: FailureCode.RETRIES_EXHAUSTED,
  error: FailureCode.LISTENER_FAILED,
  rejected: FailureCode.REJECTED,
  invalid: FailureCode.INVALID,
  collision: FailureCode.COLLISION,
  expired: FailureCode.EXPIRED,
  'no-listener': FailureCode.NO_LISTENER,
} as const;

/** Calls the listener for the records of one partition, and repeats a failed call within the retry limits. */
export class RecordAttempts {
  /** @param hasNextTopic whether a retry topic follows the partition's topic */
  constructor(
    private readonly run: PartitionRun,
    private readonly hasNextTopic: boolean,
    private readonly deps: AttemptDependencies,
  ) {}

  /**
   * @param beforeWait called before each delay
   * @throws {RevokedError} unless the record succeeded. A failure during a revocation is left to the next owner.
   */
  async handle(inbound: InboundRecord, beforeWait: () => Promise<void>): Promise<Success | Failure> {
    const { clock, subscription } = this.deps;
    const { maxAttempts, backoff, maxElapsedMs } = subscription.retry;
    let firstAtMs = inbound.firstFailedAtMs;
    const failureOf = ({ code, reason }: Defect, calls: number): Failure => {
      const lastAtMs = clock.now();
      firstAtMs ??= lastAtMs;
      return { code, reason, attempts: inbound.earlierAttempts + calls, firstAtMs, lastAtMs };
    };
    if (inbound.defect !== undefined) return failureOf(inbound.defect, 0);
    let endMs: number | undefined;
    for (let calls = 1, errors = 0; ; calls += 1) {
      const outcome = await this.call(inbound, inbound.earlierAttempts + calls);
      if (!('reason' in outcome)) return outcome.kind === 'ignored' ? 'skipped' : outcome.kind;
      this.run.checkOwned();
      if (outcome.kind === 'no-listener' && subscription.noListener === 'SKIP') return 'skipped';
      const failure = failureOf({ code: FAILURE_CODES[outcome.kind], reason: outcome.reason }, calls);
      if (outcome.kind !== 'retry' && outcome.kind !== 'error') return failure;
      if (this.hasNextTopic && toleratesReordering(inbound, outcome)) return { ...failure, isRetried: true };
      if (outcome.kind === 'error') errors += 1;
      const nowMs = clock.monotonicMs();
      endMs ??= nowMs + maxElapsedMs;
      if (errors >= maxAttempts || nowMs >= endMs) return failure;
      const retryAfterMs = outcome.kind === 'retry' ? (outcome.ms ?? 0) : 0;
      await beforeWait();
      await this.run.sleep(Math.min(endMs - nowMs, backoffMs(calls, backoff, { retryAfterMs })));
    }
  }

  private async call(inbound: InboundRecord, attempt: number): Promise<Outcome> {
    const { permits } = this.deps;
    if (!permits.tryAcquire() && (await this.run.untilRevoked((signal) => permits.acquireUpTo(1, { signal }))) === 0)
      throw new RevokedError();
    try {
      this.run.checkOwned();
      return await this.callWithDeadline(inbound, attempt);
    } finally {
      permits.release();
    }
  }

  /** Always waits for the listener, even past its deadline: another call would put two records in flight. */
  private async callWithDeadline(inbound: InboundRecord, attempt: number): Promise<Outcome> {
    const { subscription, clock, execute, observer } = this.deps;
    const controller = new AbortController();
    const returned = new WaitEnd();
    const stopWatching = onAbort(this.run.cancelled, () => controller.abort(this.run.cancelled.reason));
    const startedMs = clock.monotonicMs();
    void this.watchDeadline(inbound, controller, returned);
    try {
      let outcome = await execute(messageOf(inbound, subscription, attempt, controller.signal));
      // Otherwise a listener that is always too slow would count as a dependency that is down.
      if (outcome.kind === 'retry' && controller.signal.aborted)
        outcome = { ...outcome, kind: 'error', reason: this.timeoutReason };
      observer.emit('called', {
        subscription: subscription.id,
        outcome: outcome.kind,
        durationMs: clock.monotonicMs() - startedMs,
      });
      return outcome;
    } finally {
      returned.end();
      stopWatching();
      this.run.resolve();
    }
  }

  private async watchDeadline(
    { record }: InboundRecord,
    controller: AbortController,
    returned: WaitEnd,
  ): Promise<void> {
    const { clock, subscription } = this.deps;
    await clock.sleep(subscription.listenerTimeoutMs, returned);
    if (returned.aborted) return;
    controller.abort(new Error(this.timeoutReason));
    await clock.sleep(ABORT_GRACE_MS, returned);
    if (returned.aborted) return;
    this.run.report(
      ProblemCode.LISTENER_STUCK,
      `at offset ${record.offset}, ${this.timeoutReason} and ignores its signal; restart if it never returns`,
    );
  }

  private get timeoutReason(): string {
    return `the listener exceeded listenerTimeoutMs (${this.deps.subscription.listenerTimeoutMs})`;
  }
}

/** An event has a sequence exactly if its contract requires ordering. One that was not parsed may require it. */
function toleratesReordering({ headers }: InboundRecord, { event }: Outcome): boolean {
  return event === undefined ? !headers.has(RecordHeader.CONTRACT_ID) : event.aggregate.sequence === undefined;
}
