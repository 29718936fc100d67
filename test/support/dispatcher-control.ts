import { afterEach, beforeEach } from '@jest/globals';
import { Logger } from '@nestjs/common';
import type { DispatcherDefinition } from '../../src/broker/settings/index.js';
import { ControlledBroker, type ControlledBrokerOptions } from './controlled-broker.js';
import { MemoryEngine } from './memory-engine.js';
import { ack, TestConsumer, type TestAnswer } from './test-consumer.js';

/** Longer than any test, so that only an operator ends a wait. */
export const LONG_BACKOFF = { initialMs: 600_000, maxMs: 600_000 };

/** A memory engine, a real consumer and the brokers that a test starts on them. */
export class ControlFixture {
  engine!: MemoryEngine;
  consumer!: TestConsumer;
  respond: TestAnswer = ack;
  private brokers: ControlledBroker[] = [];

  /** Call it in a `describe` block. */
  constructor() {
    beforeEach(async () => {
      this.engine = new MemoryEngine();
      this.respond = ack;
      this.consumer = await TestConsumer.start((message, response) => this.respond(message, response));
    });
    afterEach(async () => {
      await this.consumer.stop();
      await Promise.all(this.brokers.splice(0).map((broker) => broker.close()));
      Logger.overrideLogger(false);
    });
  }

  /** `topic offset` of each request, in arrival order. */
  get sent(): string[] {
    return this.consumer.received.map(({ topic, offset }) => `${topic} ${offset}`);
  }

  definition(overrides: Partial<DispatcherDefinition> = {}): DispatcherDefinition {
    return { name: 'billing', host: this.consumer.url, patterns: ['order.**'], backoff: LONG_BACKOFF, ...overrides };
  }

  /** By default with the dispatcher `billing`. */
  async start(options: ControlledBrokerOptions = {}, engine = this.engine): Promise<ControlledBroker> {
    const broker = await ControlledBroker.start(engine, { dispatchers: [this.definition()], ...options });
    this.brokers.push(broker);
    await broker.settled();
    return broker;
  }

  async restart(options: ControlledBrokerOptions = {}): Promise<ControlledBroker> {
    await Promise.all(this.brokers.splice(0).map((broker) => broker.close()));
    this.engine = this.engine.restarted();
    return await this.start(options);
  }

  /** Stores messages with these timestamps before the broker starts. */
  store(topic: string, ...timestamps: number[]): ReturnType<MemoryEngine['withTopic']> {
    const payloads = timestamps.map((timestamp) => Buffer.from(JSON.stringify({ topic, content: 1, timestamp })));
    return this.engine.withTopic(topic, payloads);
  }

  get deadLetters(): unknown[] {
    const payloads = this.engine.logs.get('dlq.billing')?.payloads ?? [];
    return payloads.map((payload) => (JSON.parse(String(payload)) as { content: unknown }).content);
  }
}
