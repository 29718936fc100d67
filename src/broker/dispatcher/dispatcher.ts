import { setMaxListeners } from 'node:events';
import { Logger, type OnApplicationBootstrap } from '@nestjs/common';
import { OnEvent } from '@nestjs/event-emitter';
import { Semaphore, type Backoff, type WaitSignal } from '../../common/async/index.js';
import { SafeLogger } from '../../common/telemetry/index.js';
import {
  ErrorCode,
  Host,
  KafkaTarget,
  MmmqError,
  TopicPattern,
  type DeliveryTarget,
  type ConsumerClient,
  type ConsumerReply,
  type ConsumerRequest,
} from '../../core/index.js';
import {
  dispatcherSettings,
  type DispatcherBatch,
  type DispatcherDefinition,
  type DispatcherSettings,
} from '../settings/index.js';
import { TOPIC_QUEUE_INITIALIZED, TopicQueueInitialized } from '../topic-queue/index.js';
import { BatchBudget } from './batch-budget.js';
import { UndiciConsumerClient } from './consumer-client/index.js';
import { DispatcherWorker, type Subscription, type WorkerLimits } from './dispatcher-worker.js';
import type { DispatcherRuntime } from './dispatcher.runtime.js';
import { postSafely } from './sender.js';

/**
 * Maximum attempts in flight per dispatcher, each on its own connection. Without a limit, a hanging consumer would hold
 * a connection for each of thousands of topics and leave no file descriptors for publishes.
 */
export const MAX_CONCURRENT_ATTEMPTS = 128;

/** Optional settings of a `Dispatcher`. */
export interface DispatcherOptions {
  /** Timeout of one attempt in milliseconds, from connect to the last byte of the response. Default 30000. */
  readonly timeoutMs?: number | undefined;
  /** Resends after a NACK before the message becomes a dead letter. Default 3. */
  readonly maxResends?: number | undefined;
  /** Delay between attempts in milliseconds. By default it doubles from 1000 up to 60000. */
  readonly backoff?: Partial<Backoff> | undefined;
  /**
   * Delivers up to `maxMessages` messages of a topic per request, in a body of at most `maxBytes` (default 1 MiB). It
   * never waits for a batch to fill. Default: one message per request.
   */
  readonly batch?: DispatcherDefinition['batch'];
  /** The consumer client, which the caller must close. Default: the dispatcher's own connection pool. */
  readonly client?: ConsumerClient | undefined;
}

/**
 * Delivers the messages of all matching topics to one consumer, in order per topic and at least once.
 *
 * Declare it as a provider in any module of an application that imports `BrokerModule`:
 *
 * ```ts
 * { provide: 'orders', useValue: new Dispatcher('orders', Host.of('http://localhost:8081'), [TopicPattern.of('**')]) }
 * ```
 *
 * Checkpoints are stored under its name, so a new or renamed dispatcher starts every topic at offset 0. It runs until
 * its application shuts down and can then be reused in another application.
 */
export class Dispatcher implements OnApplicationBootstrap {
  readonly name: string;
  readonly host: DeliveryTarget;
  readonly patterns: readonly TopicPattern[];
  readonly timeoutMs: number;
  readonly maxResends: number;
  readonly backoff: Backoff;
  /** Undefined if messages are delivered one at a time. */
  readonly batch: DispatcherBatch | undefined;

  private limits = newLimits();
  private readonly workers = new Map<string, DispatcherWorker>();
  private readonly givenClient: ConsumerClient | undefined;
  private ownClient: ConsumerClient | undefined;
  private runtime: DispatcherRuntime | undefined;
  private isStopping = false;
  /**
   * Whether an operator has paused it.
   * @internal
   */
  isPaused = false;

  /**
   * @param name in topic syntax, at most 100 characters, unique in the application ignoring case
   * @param host the consumer, which receives `POST {host}/messages` or `POST {host}/messages/batch`; or a
   *   `KafkaTarget`, which needs a client that reaches it
   * @param patterns at least one; a topic that matches several is delivered once
   * @throws {MmmqError} if a value is invalid
   */
  constructor(name: string, host: DeliveryTarget, patterns: readonly TopicPattern[], options: DispatcherOptions = {}) {
    const { timeoutMs, maxResends, backoff, batch, client } = options;
    const place = host instanceof KafkaTarget ? { target: String(host) } : { host: String(host) };
    const definition = { name, ...place, patterns: patterns.map(String), timeoutMs, maxResends, backoff, batch };
    const [settings] = dispatcherSettings([definition], `new Dispatcher(${JSON.stringify(name)})`);
    if (settings === undefined) throw new Error('expected one dispatcher for one definition');
    this.name = settings.name;
    this.host = targetOf(settings);
    this.patterns = settings.patterns.map((pattern) => TopicPattern.of(pattern));
    this.timeoutMs = settings.timeoutMs;
    this.maxResends = settings.maxResends;
    this.backoff = settings.backoff;
    this.batch = settings.batch;
    this.givenClient = client;
    if (client?.reaches?.(this.host) ?? this.host instanceof Host) return;
    throw new MmmqError(
      ErrorCode.INVALID_SETTINGS,
      `dispatcher "${name}" delivers to ${this.host}, which its client does not reach: a kafka:<destination> ` +
        'target needs a KafkaConsumerClient (mmmq/kafka) with that destination, and an HTTP host needs an HTTP client',
    );
  }

  /** The subscribed topics and the progress in each. */
  get subscriptions(): readonly Subscription[] {
    return [...this.workers.values()].map((worker) => worker.subscription);
  }

  /** Whether one of its patterns matches the topic. */
  matches(topic: string): boolean {
    return this.patterns.some((pattern) => pattern.matches(topic));
  }

  /**
   * Sends one request outside the live order, with the dispatcher's client, host, timeout and permits. While the
   * dispatcher is paused or stopped, it sends nothing and returns a failure.
   * @param signal cancels the wait for a permit, but not a request in flight
   * @internal
   */
  async post(
    request: Pick<ConsumerRequest, 'path' | 'headers' | 'body' | 'maxAnswerBytes'>,
    signal: WaitSignal,
  ): Promise<ConsumerReply> {
    const { permits, aborting } = this.limits;
    if ((await permits.acquireUpTo(1, { signal })) === 0) return { kind: 'failure', reason: 'cancelled' };
    try {
      if (this.isPaused || this.isStopping || this.runtime === undefined)
        return { kind: 'failure', reason: `the dispatcher is ${this.isPaused ? 'paused' : 'stopped'}` };
      const { host, timeoutMs } = this;
      return await postSafely(this.client, { ...request, host, timeoutMs, signal: aborting.signal });
    } finally {
      permits.release();
    }
  }

  /**
   * Called by the registry, before the first topic queue is announced.
   * @internal
   */
  attach(runtime: DispatcherRuntime): void {
    if (this.runtime !== undefined) {
      throw new MmmqError(
        ErrorCode.INVALID_SETTINGS,
        `dispatcher "${this.name}" is already run by a broker: import BrokerModule once, ` +
          'and give each application its own Dispatcher',
      );
    }
    this.runtime = runtime;
  }

  /** Fails startup if there is no broker, because the dispatcher would silently deliver nothing. */
  onApplicationBootstrap(): void {
    if (this.runtime !== undefined) return;
    throw new MmmqError(
      ErrorCode.INVALID_SETTINGS,
      `dispatcher "${this.name}" has no broker to take messages from: ` +
        'import BrokerModule.forRoot() in this application',
    );
  }

  /** Subscribes to the topic if a pattern matches. Repeated announcements are ignored. */
  @OnEvent(TOPIC_QUEUE_INITIALIZED)
  onTopicQueueInitialized({ topicQueue }: TopicQueueInitialized): void {
    const { topic } = topicQueue;
    if (!this.matches(topic)) return;
    if (this.runtime === undefined || this.isStopping || this.workers.has(topic)) return;
    const worker = new DispatcherWorker(this, topicQueue, this.client, this.runtime, this.limits);
    this.workers.set(topic, worker);
    worker.start();
  }

  /**
   * Called by the registry. Stops all deliveries within 6 s. Uncommitted messages are resent after the next startup.
   * @internal
   */
  async stop(): Promise<void> {
    this.isStopping = true;
    await Promise.all([...this.workers.values()].map((worker) => worker.stop()));
    this.workers.clear();
    // An abandoned worker may never release its permit and its share of the batch budget.
    this.limits = newLimits();
    const client = this.ownClient;
    this.ownClient = undefined;
    try {
      await client?.close();
    } catch (error) {
      new SafeLogger(new Logger(Dispatcher.name)).warn(
        `dispatcher ${this.name}: its connections did not close cleanly (${String(error)})`,
      );
    }
    // Only now can another application run it.
    this.runtime = undefined;
    this.isStopping = false;
  }

  /** Each dispatcher has its own client, so a hanging consumer holds only its own connections. */
  private get client(): ConsumerClient {
    return this.givenClient ?? (this.ownClient ??= new UndiciConsumerClient());
  }
}

function newLimits(): WorkerLimits {
  const aborting = new AbortController();
  // Every attempt in flight may add a listener, and Node.js warns of a leak above ten.
  setMaxListeners(MAX_CONCURRENT_ATTEMPTS, aborting.signal);
  return { permits: new Semaphore(MAX_CONCURRENT_ATTEMPTS), batchBudget: new BatchBudget(), aborting };
}

export function targetOf({ host, target }: Pick<DispatcherSettings, 'host' | 'target'>): DeliveryTarget {
  return target === undefined ? Host.of(host ?? '') : KafkaTarget.of(target);
}
