import { setImmediate } from 'node:timers/promises';
import type { INestApplicationContext } from '@nestjs/common';
import type { TestingModule, TestingModuleBuilder } from '@nestjs/testing';
import { Dispatcher, type Subscription, WorkerState } from '../broker/dispatcher/index.js';
import { brokerSettings } from '../broker/settings/index.js';
import type { Backoff } from '../common/async/index.js';
import { ConsumerEndpoint } from '../consumer/index.js';
import { DEAD_LETTER_PREFIX, ErrorCode, Host, MmmqError, TopicPattern } from '../core/index.js';
import { InProcessTransport, PublishEndpoint } from '../in-process/index.js';
import { messageOf } from '../message/index.js';
import { Producer, type ProducerTransport } from '../producer/index.js';
import { type ConsumerFault, ConsumerFaults, type FaultOptions } from './consumer-fault.js';
import { deadLetterIn, type TestingDeadLetter, type TestingMessage, testingMessageOf } from './stored-messages.js';
import type { TestingDelivery } from './testing-delivery.js';
import { TestingClock } from './testing.clock.js';
import { TestingConsumerClient } from './testing.consumer-client.js';
import { TestingTopicQueueService } from './testing.topic-queue.service.js';

/** A dispatcher of a {@link TestingBroker}, with the defaults of a real one. */
export interface TestingDispatcher {
  readonly name: string;
  readonly patterns: readonly string[];
  /** Timeout of one attempt, in milliseconds on the broker's clock. Default 30,000. */
  readonly timeoutMs?: number | undefined;
  /** Number of resends after a NACK before the message becomes a dead letter. Default 3. */
  readonly maxResends?: number | undefined;
  /** Delay between attempts. By default 1,000 ms, doubling up to 60,000 ms. */
  readonly backoff?: Partial<Backoff> | undefined;
  /** Sends several messages per request. Default one. */
  readonly batch?: { readonly maxMessages: number; readonly maxBytes?: number | undefined } | undefined;
}

export interface TestingProduceOptions {
  readonly id?: string | undefined;
  readonly key?: string | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

export interface DrainOptions {
  /** `drain` throws if a message still has no verdict after this many attempts. At least 1, default 100. */
  readonly maxAttempts?: number | undefined;
}

const EVERYTHING: readonly TestingDispatcher[] = [{ name: 'testing', patterns: ['**'] }];
/** Placeholder URLs. Nothing connects to them. */
const HOST = Host.of('http://consumer.test');
const BROKER = 'http://broker.test';
/** Clock steps after which a dispatcher stops even if a listener hangs. */
const STOP_STEPS_MS = [5_000, 1_000];

/** A dispatcher and the application it delivers to. */
interface Attached {
  readonly dispatcher: Dispatcher;
  readonly client: TestingConsumerClient;
  readonly endpoint: ConsumerEndpoint;
}

/**
 * A broker for application tests that uses no files, ports or real time. It runs the real topic queues, dispatchers and
 * publish controller on an in-memory engine, and calls the application's `ConsumerModule` directly.
 *
 *     const broker = await TestingBroker.start();
 *     const module = await broker.compile(Test.createTestingModule({ imports: [AppModule] }));
 *     const app = await module.createNestApplication().init();
 *     await broker.produce('order.created', { id: 7 });
 *     await broker.drain();
 *     expect(broker.deliveries).toMatchObject([{ topic: 'order.created', verdict: 'ack' }]);
 *     await app.close();
 *     await broker.close();
 */
export class TestingBroker {
  /** Drives timestamps and waits. It only moves in {@link drain} or through `advance(ms)`. */
  readonly clock = new TestingClock();
  private readonly topicQueues = new TestingTopicQueueService(this.clock);
  /**
   * For a manually created producer: `Producer.open({ broker: 'http://broker.test', transport: broker.transport })`.
   */
  readonly transport: ProducerTransport = new InProcessTransport(
    new PublishEndpoint(this.topicQueues, brokerSettings({}, 'TestingBroker')),
    (publish) => this.whilePublishing(publish),
  );
  private readonly faults = new ConsumerFaults();
  private readonly attached: Attached[] = [];
  /** Dispatchers whose application is not initialized yet. They start at the first operation after it is. */
  private notStarted: Attached[] = [];
  private readonly publishing = new Set<Promise<unknown>>();
  private delivered: TestingDelivery[] = [];

  private constructor() {}

  static async start(): Promise<TestingBroker> {
    const broker = new TestingBroker();
    await broker.topicQueues.start();
    return broker;
  }

  /** All attempts so far, in response order, with one entry per message of a batch. */
  get deliveries(): readonly TestingDelivery[] {
    return this.delivered;
  }

  /** The dead letters, grouped by dead-letter topic and oldest first. */
  get deadLetters(): readonly TestingDeadLetter[] {
    const topics = this.topics.filter((topic) => topic.startsWith(DEAD_LETTER_PREFIX));
    return topics.flatMap((topic) => this.payloadsOf(topic).map((payload) => deadLetterIn(topic, payload)));
  }

  /** Sorted by name. */
  get topics(): readonly string[] {
    return [...this.topicQueues.memory.logs.keys()].sort();
  }

  /** The messages of a topic, in order. Empty if the topic does not exist. */
  messages(topic: string): readonly TestingMessage[] {
    return this.payloadsOf(topic).map((payload, offset) => testingMessageOf(payload, offset));
  }

  /**
   * Compiles an application's testing module and connects it to this broker instead of the network. Its `Producer`
   * publishes here, and its `ConsumerModule` receives messages once initialized. Several applications can share one
   * broker, each with its own dispatchers.
   * @param dispatchers defaults to one dispatcher named `testing` that delivers every topic
   * @throws {MmmqError} if dispatchers are given for an application without a `ConsumerModule`
   */
  async compile(builder: TestingModuleBuilder, dispatchers?: readonly TestingDispatcher[]): Promise<TestingModule> {
    const module = await builder
      .overrideProvider(Producer)
      .useFactory({ factory: () => Producer.open({ broker: BROKER, transport: this.transport }) })
      .compile();
    const endpoint = endpointOf(module);
    if (endpoint !== undefined) this.attach(endpoint, dispatchers ?? EVERYTHING);
    else if (dispatchers?.[0] !== undefined)
      throw new MmmqError(
        ErrorCode.INVALID_SETTINGS,
        `dispatcher ${dispatchers[0].name} cannot deliver: the application has no ConsumerModule; import it, ` +
          'or compile with []',
      );
    return module;
  }

  /**
   * Publishes a message as a producer would.
   * @returns the topic and offset once it is stored; delivery continues in the background
   * @throws {PublishRefusedError} if the broker rejects it
   */
  async produce(
    topic: string,
    content: unknown,
    options: TestingProduceOptions = {},
  ): Promise<{ topic: string; offset: number }> {
    return await this.whilePublishing(this.topicQueues.append(messageOf({ topic, content, ...options })));
  }

  /** Makes upcoming requests to consumers fail. Multiple faults apply in order. */
  injectFault(fault: ConsumerFault, options: FaultOptions = {}): void {
    this.faults.add(fault, options);
  }

  /**
   * Waits until every message is delivered or dead-lettered. Backoffs take no real time: whenever nothing else can run,
   * the clock jumps to the end of the shortest wait. Waits inside listeners still take real time.
   * @throws {MmmqError} if a message has no verdict after `maxAttempts`
   */
  async drain({ maxAttempts = 100 }: DrainOptions = {}): Promise<void> {
    await this.settle();
    const [notInitialised] = this.notStarted;
    if (notInitialised !== undefined) {
      throw new MmmqError(
        ErrorCode.INVALID_SETTINGS,
        `the application of dispatcher ${notInitialised.dispatcher.name} is not listening; ` +
          'call app.init() or module.init() first',
      );
    }
    for (;;) {
      await this.settle();
      const waiting = this.attached.flatMap(({ dispatcher }) =>
        dispatcher.subscriptions
          .filter(({ state }) => state === WorkerState.BACKING_OFF)
          .map((subscription) => ({ name: dispatcher.name, ...subscription })),
      );
      if (waiting.length === 0) return;
      for (const subscription of waiting) this.checkAttemptLimit(subscription, maxAttempts);
      this.clock.advanceToNext();
    }
  }

  /** Waits until only the clock can cause progress: every message is delivered or waiting for a retry. */
  async settle(): Promise<void> {
    this.startReadyDispatchers();
    do {
      await Promise.allSettled([...this.publishing, ...this.attached.map(({ client }) => client.settled())]);
      await setImmediate();
    } while (this.isBusy);
  }

  /** Stops all deliveries. Call it after closing the applications. */
  async close(): Promise<void> {
    let isStopped = false;
    const stopped = Promise.all(this.attached.map(({ dispatcher }) => dispatcher.stop())).finally(
      () => (isStopped = true),
    );
    for (const ms of STOP_STEPS_MS) {
      await setImmediate();
      if (!isStopped) this.clock.advance(ms);
    }
    await stopped;
    await this.topicQueues.stop();
  }

  private attach(endpoint: ConsumerEndpoint, dispatchers: readonly TestingDispatcher[]): void {
    for (const { name, patterns, ...options } of dispatchers) {
      if (this.attached.some(({ dispatcher }) => dispatcher.name.toLowerCase() === name.toLowerCase())) {
        throw new MmmqError(
          ErrorCode.INVALID_SETTINGS,
          `this TestingBroker already has a dispatcher named ${name}; give each application's dispatchers unique ` +
            `names, as in compile(builder, [{ name: 'mailer', patterns: ['order.**'] }])`,
        );
      }
      const client = new TestingConsumerClient({
        endpoint,
        clock: this.clock,
        faults: this.faults,
        onDelivery: (delivery) => this.delivered.push(delivery),
      });
      const compiled = patterns.map((pattern) => TopicPattern.of(pattern));
      const dispatcher = new Dispatcher(name, HOST, compiled, { ...options, client });
      dispatcher.attach({ topicQueues: this.topicQueues, clock: this.clock, random: () => 0 });
      const attached = { dispatcher, client, endpoint };
      this.attached.push(attached);
      this.notStarted.push(attached);
    }
  }

  private startReadyDispatchers(): void {
    for (const { dispatcher, endpoint } of this.notStarted)
      if (endpoint.isListening) this.topicQueues.onTopicQueue((event) => dispatcher.onTopicQueueInitialized(event));
    this.notStarted = this.notStarted.filter(({ endpoint }) => !endpoint.isListening);
  }

  private async whilePublishing<T>(publish: Promise<T>): Promise<T> {
    this.startReadyDispatchers();
    this.publishing.add(publish);
    try {
      return await publish;
    } finally {
      this.publishing.delete(publish);
    }
  }

  private get isBusy(): boolean {
    if (this.publishing.size > 0) return true;
    return this.attached.some(
      ({ dispatcher, client }) =>
        !client.isIdle || dispatcher.subscriptions.some(({ state }) => state === WorkerState.DRAINING),
    );
  }

  private checkAttemptLimit(
    { name, topic, nextOffset, lastProblem }: Subscription & { readonly name: string },
    maxAttempts: number,
  ): void {
    const last = this.delivered.findLast(
      (each) => each.dispatcher === name && each.topic === topic && each.offset === nextOffset,
    );
    if (last === undefined || last.attempt < maxAttempts) return;
    throw new MmmqError(
      ErrorCode.INVALID_VALUE,
      `dispatcher ${name}, topic ${topic}, offset ${nextOffset}: no verdict after ${last.attempt} attempts ` +
        `(${lastProblem?.reason})`,
    );
  }

  private payloadsOf(topic: string): readonly Buffer[] {
    return this.topicQueues.memory.logs.get(topic)?.payloads ?? [];
  }
}

function endpointOf(module: INestApplicationContext): ConsumerEndpoint | undefined {
  try {
    return module.get(ConsumerEndpoint, { strict: false });
  } catch {
    return undefined;
  }
}
