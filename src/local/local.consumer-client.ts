import { AsyncLocalStorage } from 'node:async_hooks';
import { FailureReason } from '../broker/dispatcher/index.js';
import type { Clock } from '../common/async/index.js';
import type { ConsumerEndpoint } from '../consumer/index.js';
import { type ConsumerReply, type ConsumerRequest, type DeliveryTarget, LOCAL_TARGET } from '../core/index.js';
import { InProcessConsumerClient } from '../in-process/index.js';

/** With this reason, an attempt never makes a dead letter under `maxAttempts`. */
const STOPPING: ConsumerReply = { kind: 'failure', reason: FailureReason.stopping };

/** Calls the application's listeners, from `start` until `close`, and outside the context of any publisher. */
export class LocalConsumerClient extends InProcessConsumerClient {
  /**
   * A worker inherits the context of the publish that woke it, which may hold a request's transaction or tenant. This
   * client is created before anything can publish.
   */
  private readonly inStartupContext = AsyncLocalStorage.snapshot();
  private endWait: (() => void) | undefined;
  private readonly started = new Promise<void>((resolve) => (this.endWait = resolve));
  private isClosed = false;

  constructor(
    private readonly consumer: ConsumerEndpoint,
    clock: Clock,
  ) {
    super(consumer, clock);
  }

  reaches(target: DeliveryTarget): boolean {
    return target === LOCAL_TARGET;
  }

  /** Lets deliveries through. Until then they wait, and their timeouts do not run. */
  start(): void {
    this.endWait?.();
  }

  override async post(request: ConsumerRequest): Promise<ConsumerReply> {
    await this.started;
    if (this.isClosed || request.signal.aborted) return STOPPING;
    const reply = await this.inStartupContext(() => super.post(request));
    const hasVerdict = reply.kind === 'answer' && reply.status === 200;
    return this.consumer.isStopping && !hasVerdict ? STOPPING : reply;
  }

  override async close(): Promise<void> {
    this.isClosed = true;
    this.endWait?.();
  }
}
