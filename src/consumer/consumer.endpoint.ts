import { Logger, type OnApplicationBootstrap, type OnModuleDestroy, type OnModuleInit } from '@nestjs/common';
import { type Clock, systemClock, Semaphore } from '../common/async/index.js';
import { type HttpAnswer, rejectionResponse } from '../common/http/index.js';
import { loadMessageTracing, SafeLogger } from '../common/telemetry/index.js';
import { Acknowledgement } from '../core/index.js';
import type { ConsumerSettings } from './consumer.options.js';
import {
  type Delivery,
  type DeliveryHeaders,
  inboundMessageOf,
  InvalidDeliveryError,
  readBatch,
  readDelivery,
} from './delivery.reader.js';
import type { ListenerSource } from './listener.js';
import { MessageExecutor } from './message.executor.js';
import { type Verdict, verdictOf } from './verdict.js';

/** A request from a dispatcher. */
export interface DeliveryRequest {
  /** True if the body is a JSON array of messages, false if it is one message. */
  readonly isBatch: boolean;
  readonly headers: DeliveryHeaders;
  readonly body: Buffer;
  /** Aborts when the dispatcher stops waiting for the response. */
  readonly signal: AbortSignal;
}

const State = {
  /** Providers are still being created, so the listeners are not known yet. */
  STARTING: 'starting',
  LISTENING: 'listening',
  /** Deliveries in progress finish. No new ones start. */
  STOPPING: 'stopping',
} as const;
type State = (typeof State)[keyof typeof State];

/** How long shutdown waits for listeners before it aborts their signals. */
const STOP_GRACE_MS = 5_000;
/** How long shutdown waits after aborting the signals. */
const ABORT_GRACE_MS = 1_000;

const ACK = JSON.stringify({ acknowledgement: Acknowledgement.ACK });
/** `Retry-After` for deliveries that can be retried right away. */
const RETRY_SOON_MS = 1_000;

/**
 * Handles deliveries after the routes have run their guards and read the body. Useful for custom transports and tests:
 *
 *     await app.get(ConsumerEndpoint).deliver({ isBatch: false, headers, body, signal })
 *
 * At most `concurrency` deliveries run at a time. The others queue in arrival order until their client disconnects.
 */
export class ConsumerEndpoint implements OnModuleInit, OnApplicationBootstrap, OnModuleDestroy {
  private readonly logger = new SafeLogger(new Logger('Consumer'));
  private readonly semaphore: Semaphore;
  private readonly executor: MessageExecutor;
  private readonly waiting = new Set<AbortController>();
  private readonly handling = new Set<AbortController>();
  private state: State = State.STARTING;
  private allHandled: (() => void) | undefined;
  private stopped: Promise<void> | undefined;

  /** @internal */
  constructor(
    settings: ConsumerSettings,
    private readonly explorer: ListenerSource,
    private readonly clock: Clock = systemClock,
  ) {
    this.semaphore = new Semaphore(settings.concurrency);
    this.executor = new MessageExecutor(settings, explorer);
  }

  /** True between application startup and shutdown, while listeners are being called. */
  get isListening(): boolean {
    return this.state === State.LISTENING;
  }

  /** True during shutdown, when clients should stop reusing their connections. */
  get isStopping(): boolean {
    return this.state === State.STOPPING;
  }

  /**
   * The patterns of all listeners by their option `name`. Call it after all providers exist.
   * @internal
   */
  patternsByName(): ReadonlyMap<string | undefined, readonly string[]> {
    const byName = new Map<string | undefined, readonly string[]>();
    for (const { options, patterns } of this.explorer.explore())
      byName.set(options.name, [...new Set([...(byName.get(options.name) ?? []), ...patterns.map(String)])]);
    return byName;
  }

  onModuleInit(): Promise<void> {
    return loadMessageTracing();
  }

  /**
   * Discovers the listeners.
   * @throws {MmmqError} if two listeners are ambiguous or a listener cannot be called
   */
  onApplicationBootstrap(): void {
    this.executor.start();
    if (this.state === State.STARTING) this.state = State.LISTENING;
  }

  /** Stops starting deliveries. Those in progress get 5 s before their signals abort. Later calls share the wait. */
  onModuleDestroy(): Promise<void> {
    return (this.stopped ??= this.stop());
  }

  private async stop(): Promise<void> {
    this.state = State.STOPPING;
    this.executor.stop();
    for (const controller of this.waiting) controller.abort(new Error('the application is shutting down'));
    if (await this.isHandledWithin(STOP_GRACE_MS)) return;
    for (const controller of this.handling) controller.abort(new Error('the application is shutting down'));
    if (await this.isHandledWithin(ABORT_GRACE_MS)) return;
    this.logger.warn(`${this.handling.size} deliveries did not finish before the shutdown timeout`);
  }

  /** Never throws because of a listener. */
  async deliver(request: DeliveryRequest): Promise<HttpAnswer> {
    const { executor } = this;
    if (!this.isListening) return this.unavailable();
    try {
      const delivery = request.isBatch
        ? readBatch(request.headers, request.body)
        : readDelivery(request.headers, request.body);
      const handle = request.isBatch ? handleBatch : handleOne;
      return await this.withPermit(request.signal, (signal) =>
        handle(executor, delivery, signal, () => this.isStopping),
      );
    } catch (error) {
      if (!(error instanceof InvalidDeliveryError)) throw error;
      this.logger.warn(`delivery rejected with status ${error.status} and will be retried: ${error.message}`);
      return rejectionResponse(error);
    }
  }

  private async withPermit(
    clientSignal: AbortSignal,
    work: (signal: AbortSignal) => Promise<HttpAnswer>,
  ): Promise<HttpAnswer> {
    const controller = new AbortController();
    const end = (): void => controller.abort(clientSignal.reason);
    clientSignal.addEventListener('abort', end, { once: true });
    if (clientSignal.aborted) end();
    let hasPermit = false;
    const withPermit = async (): Promise<HttpAnswer> => {
      hasPermit = true;
      this.waiting.delete(controller);
      this.handling.add(controller);
      return await work(controller.signal);
    };
    this.waiting.add(controller);
    try {
      return await this.semaphore.run(withPermit, { signal: controller.signal });
    } catch (error) {
      if (hasPermit) throw error;
      return this.isListening ? this.abandonedInQueue() : this.unavailable();
    } finally {
      clientSignal.removeEventListener('abort', end);
      this.waiting.delete(controller);
      this.handling.delete(controller);
      if (this.handling.size === 0) this.allHandled?.();
    }
  }

  private async isHandledWithin(ms: number): Promise<boolean> {
    if (this.handling.size === 0) return true;
    const handled = new AbortController();
    this.allHandled = () => handled.abort();
    await this.clock.sleep(ms, handled.signal);
    return handled.signal.aborted;
  }

  /** Logs the cause, because the dispatcher has disconnected and will not see the response. */
  private abandonedInQueue(): HttpAnswer {
    const abortedCount = [...this.handling].filter(({ signal }) => signal.aborted).length;
    this.logger.warn(
      `the dispatcher disconnected while a delivery was queued; it will be retried: ${this.handling.size} ` +
        `deliveries are in progress (the limit of option concurrency), ${abortedCount} of them with an aborted signal`,
    );
    return responseOf({
      kind: 'later',
      ms: RETRY_SOON_MS,
      reason: 'too many deliveries in progress; retry later',
    });
  }

  private unavailable(): HttpAnswer {
    const reason = `the application is ${this.state === State.STARTING ? 'starting' : 'stopping'}; retry later`;
    return responseOf({ kind: 'later', ms: RETRY_SOON_MS, reason });
  }
}

/** @throws {InvalidDeliveryError} if the message is malformed */
async function verdictFor(
  executor: MessageExecutor,
  delivery: Delivery,
  index: number,
  signal: AbortSignal,
): Promise<Verdict> {
  return verdictOf(await executor.execute(inboundMessageOf(delivery, index, signal)));
}

async function handleOne(executor: MessageExecutor, delivery: Delivery, signal: AbortSignal): Promise<HttpAnswer> {
  return responseOf(await verdictFor(executor, delivery, 0, signal));
}

/**
 * Handles messages in order and stops at the first one that is not acknowledged, because the rest are redelivered
 * anyway. Some results need an HTTP status (400, 503) and cannot appear in the array. The array then ends before that
 * message, which gets its status as the first message of the next batch.
 */
async function handleBatch(
  executor: MessageExecutor,
  delivery: Delivery,
  signal: AbortSignal,
  isStopping: () => boolean,
): Promise<HttpAnswer> {
  const verdicts: string[] = [];
  for (const index of delivery.messages.keys()) {
    if (index > 0 && (signal.aborted || isStopping())) break;
    const verdict = await tryHandle(executor, delivery, index, signal);
    if (verdict?.kind === 'later' && index === 0) return responseOf(verdict);
    if (verdict === undefined || verdict.kind === 'later') break;
    verdicts.push(bodyOf(verdict));
    if (verdict.kind !== 'ack') break;
  }
  return { status: 200, body: `[${verdicts.join()}]` };
}

async function tryHandle(
  executor: MessageExecutor,
  delivery: Delivery,
  index: number,
  signal: AbortSignal,
): Promise<Verdict | undefined> {
  try {
    return await verdictFor(executor, delivery, index, signal);
  } catch (error) {
    if (index === 0 || !(error instanceof InvalidDeliveryError)) throw error;
    return undefined;
  }
}

function responseOf(verdict: Verdict): HttpAnswer {
  const body = bodyOf(verdict);
  if (verdict.kind !== 'later') return { status: 200, body };
  const { ms } = verdict;
  return { status: 503, body, headers: ms === undefined ? {} : { 'retry-after': String(Math.ceil(ms / 1000)) } };
}

function bodyOf(verdict: Verdict): string {
  if (verdict.kind === 'ack') return ACK;
  const { reason } = verdict;
  const isFinal = verdict.kind === 'nack' && !verdict.retry;
  return JSON.stringify({ acknowledgement: Acknowledgement.NACK, ...(isFinal ? { retry: false } : {}), reason });
}
