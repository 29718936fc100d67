import { setImmediate } from 'node:timers/promises';
import { EventEmitter2, type EventEmitterReadinessWatcher } from '@nestjs/event-emitter';
import { brokerSettings } from '../broker/settings/index.js';
import { TOPIC_QUEUE_INITIALIZED, type TopicQueueInitialized, TopicQueueService } from '../broker/topic-queue/index.js';
import type { Clock } from '../common/async/index.js';
import { MemoryEngine } from '../engines/memory/index.js';

/** The broker's topic queues on an in-memory engine, with the test clock. */
export class TestingTopicQueueService extends TopicQueueService {
  readonly memory: MemoryEngine;
  private readonly emitter: EventEmitter2;

  constructor(private readonly testingClock: Clock) {
    const [engine, emitter] = [new MemoryEngine(), new EventEmitter2()];
    super(
      engine,
      emitter,
      { waitUntilReady: async () => undefined } as EventEmitterReadinessWatcher,
      brokerSettings({}, 'TestingBroker'),
    );
    this.memory = engine;
    this.emitter = emitter;
  }

  async start(): Promise<void> {
    await this.onModuleInit();
    await this.onApplicationBootstrap();
    // Topics are announced after this iteration of the event loop.
    await setImmediate();
  }

  async stop(): Promise<void> {
    this.onModuleDestroy();
    await this.onApplicationShutdown();
  }

  /** Calls the listener for all existing and future topics. */
  onTopicQueue(listener: (event: TopicQueueInitialized) => void): void {
    for (const topicQueue of this.topicQueues()) listener({ topicQueue });
    this.emitter.on(TOPIC_QUEUE_INITIALIZED, listener);
  }

  override get clock(): Clock {
    return this.testingClock;
  }
}
