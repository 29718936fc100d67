// Unlike the globals, these keep running under Jest's fake timers.
import { performance } from 'node:perf_hooks';
import { setTimeout } from 'node:timers/promises';
import type { INestApplicationContext } from '@nestjs/common';
import type { TestingModuleBuilder } from '@nestjs/testing';
import { DelayService } from '../broker/delay/index.js';
import { DispatcherRegistry } from '../broker/dispatcher/index.js';
import { SchedulesService } from '../broker/schedules/index.js';
import { TopicQueueService } from '../broker/topic-queue/index.js';
import { type Clock, systemClock } from '../common/async/index.js';
import { type IntegerRule, OptionRules } from '../common/options/index.js';
import { ENGINE, ErrorCode, MmmqError, settingsError } from '../core/index.js';
import { MemoryEngine } from '../engines/memory/index.js';
import type { TestingClock } from './testing.clock.js';
import { advanceInSteps, TimedMessages } from './timed-messages.js';

export interface MemoryStorageOptions {
  /** Supplies the time for timestamps, delays, time to live and schedules. Backoffs and timeouts take real time. */
  readonly clock?: TestingClock | undefined;
}

export interface UntilDeliveredOptions {
  /** How long to wait, in real time. 1 to 3,600,000 ms, default 4,000. */
  readonly timeoutMs?: number | undefined;
}

/** The default is below Jest's timeout, so that a test fails with the reason. */
const TIMEOUT: IntegerRule = { min: 1, max: 3_600_000, byDefault: 4_000 };
const POLL_MS = 2;
/** The test clock behind each broker's clock. */
const TESTING_CLOCKS = new WeakMap<Clock, TestingClock>();

/**
 * Makes the application's `LocalModule` or `BrokerModule` store messages in memory. It then needs no data directory,
 * so test files can run in parallel. Each compiled module starts empty.
 */
export function withMemoryStorage(
  builder: TestingModuleBuilder,
  { clock }: MemoryStorageOptions = {},
): TestingModuleBuilder {
  builder.overrideProvider(ENGINE).useFactory({ factory: () => new MemoryEngine() });
  if (clock === undefined) return builder;
  const brokerClock: Clock = { ...systemClock, now: () => clock.now(), isSimulated: true };
  TESTING_CLOCKS.set(brokerClock, clock);
  class ClockedTopicQueueService extends TopicQueueService {
    override get clock(): Clock {
      return brokerClock;
    }
  }
  return builder.overrideProvider(TopicQueueService).useClass(ClockedTopicQueueService);
}

/**
 * Advances the clock of {@link withMemoryStorage}. It stops at each delayed or scheduled message and at the end, and
 * waits as {@link untilDelivered} does.
 * @throws {MmmqError} if the application has no test clock, or one of the waits times out
 */
export async function advanceClock(
  app: INestApplicationContext,
  ms: number,
  options: UntilDeliveredOptions = {},
): Promise<void> {
  const clock = TESTING_CLOCKS.get(app.get(TopicQueueService, { strict: false }).clock);
  if (clock === undefined)
    throw settingsError(
      'the application has no test clock; use withMemoryStorage(builder, { clock: new TestingClock() })',
    );
  await advanceInSteps(clock, ms, async () => {
    await untilDelivered(app, options);
    return timedMessagesOf(app).nextDueAt;
  });
}

function timedMessagesOf(app: INestApplicationContext): TimedMessages {
  return new TimedMessages(app.get(DelayService, { strict: false }), app.get(SchedulesService, { strict: false }));
}

/**
 * Waits until the dispatchers of the application's `LocalModule` or `BrokerModule` have delivered or dead-lettered
 * every stored message. That includes delayed and scheduled messages that are due. Backoffs take real time.
 * @throws {MmmqError} after `timeoutMs`, naming a message that is still waiting
 */
export async function untilDelivered(app: INestApplicationContext, options: UntilDeliveredOptions = {}): Promise<void> {
  const timeoutMs = new OptionRules('untilDelivered').integer('timeoutMs', options.timeoutMs, TIMEOUT);
  const registry = app.get(DispatcherRegistry, { strict: false });
  const topicQueues = app.get(TopicQueueService, { strict: false });
  const endMs = performance.now() + timeoutMs;
  const timed = timedMessagesOf(app);
  for (;;) {
    await timed.publishDue();
    const isOverdue = timed.nextDueAt <= topicQueues.clock.now();
    const waiting = firstWaiting(registry, topicQueues) ?? (isOverdue ? 'a delayed or scheduled message' : undefined);
    if (waiting === undefined) return;
    if (performance.now() >= endMs)
      throw new MmmqError(ErrorCode.INVALID_VALUE, `not delivered within ${timeoutMs} ms: ${waiting}`);
    await setTimeout(POLL_MS);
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
