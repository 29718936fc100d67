import type { INestApplicationContext } from '@nestjs/common';
import type { TestingModuleBuilder } from '@nestjs/testing';
import { DispatcherRegistry } from '../broker/dispatcher/index.js';
import { TopicQueueService } from '../broker/topic-queue/index.js';
import { systemClock, WaitEnd } from '../common/async/index.js';
import { type IntegerRule, OptionRules } from '../common/options/index.js';
import { ENGINE, ErrorCode, MmmqError } from '../core/index.js';
import { MemoryEngine } from './memory.engine.js';

export interface UntilDeliveredOptions {
  /** How long to wait, in real time. 1 to 3,600,000 ms, default 4,000. */
  readonly timeoutMs?: number | undefined;
}

/** The default is below Jest's timeout, so that a test fails with the reason. */
const TIMEOUT: IntegerRule = { min: 1, max: 3_600_000, byDefault: 4_000 };
const POLL_MS = 2;

/**
 * Makes the application's `LocalModule` or `BrokerModule` store messages in memory. It then needs no data directory,
 * so test files can run in parallel. Each compiled module starts empty.
 */
export function withMemoryStorage(builder: TestingModuleBuilder): TestingModuleBuilder {
  return builder.overrideProvider(ENGINE).useFactory({ factory: () => new MemoryEngine() });
}

/**
 * Waits until the dispatchers of the application's `LocalModule` or `BrokerModule` have delivered or dead-lettered
 * every stored message. Backoffs take real time.
 * @throws {MmmqError} after `timeoutMs`, naming a message that is still waiting
 */
export async function untilDelivered(app: INestApplicationContext, options: UntilDeliveredOptions = {}): Promise<void> {
  const timeoutMs = new OptionRules('untilDelivered').integer('timeoutMs', options.timeoutMs, TIMEOUT);
  const registry = app.get(DispatcherRegistry, { strict: false });
  const topicQueues = app.get(TopicQueueService, { strict: false });
  const endMs = systemClock.monotonicMs() + timeoutMs;
  for (;;) {
    const waiting = firstWaiting(registry, topicQueues);
    if (waiting === undefined) return;
    if (systemClock.monotonicMs() >= endMs)
      throw new MmmqError(ErrorCode.INVALID_VALUE, `not delivered within ${timeoutMs} ms: ${waiting}`);
    await systemClock.sleep(POLL_MS, new WaitEnd());
  }
}

function firstWaiting({ dispatchers }: DispatcherRegistry, topicQueues: TopicQueueService): string | undefined {
  for (const dispatcher of dispatchers) {
    const subscriptions = new Map(dispatcher.subscriptions.map((subscription) => [subscription.topic, subscription]));
    for (const { topic, firstOffset, nextOffset: end } of topicQueues.topicQueues()) {
      const { nextOffset = firstOffset, lastProblem } = subscriptions.get(topic) ?? {};
      if (nextOffset >= end || !dispatcher.matches(topic)) continue;
      const reason = dispatcher.isPaused ? 'paused' : (lastProblem?.reason ?? 'no verdict yet');
      return `dispatcher ${dispatcher.name}, topic ${topic}, offset ${nextOffset} (${reason})`;
    }
  }
  return undefined;
}
