import { Logger } from '@nestjs/common';
import { DiscoveryService, MetadataScanner, type ModulesContainer } from '@nestjs/core';
import { TOPIC_QUEUE_INITIALIZED } from '../broker/topic-queue/index.js';
import { SafeLogger } from '../common/telemetry/index.js';
import { providedObjects } from '../consumer/index.js';
import { TopicPattern } from '../core/index.js';

/** The same in versions 2 to 12 of `@nestjs/event-emitter`. */
const ON_EVENT_METADATA = 'EVENT_LISTENER_METADATA';
/** Such a method logs or forwards everything, and is not one half of an event's handlers. */
const CATCH_ALL = /^[*.]+$/;

const logger = new SafeLogger(new Logger('Listeners'));

/**
 * A team that moves one of an event's two methods to `@MessageListener` silently loses the calls of one of them.
 * @param patterns those of the listeners, without broadcast listeners, which often emit what they get
 */
export function warnOfSplitEvents(modules: ModulesContainer, patterns: readonly string[]): void {
  const specific = patterns.filter((pattern) => !CATCH_ALL.test(pattern));
  if (specific.length === 0) return;
  for (const { label, event } of onEventMethods(modules)) {
    if (event === TOPIC_QUEUE_INITIALIZED || CATCH_ALL.test(event)) continue;
    const pattern = specific.find((each) => covers(each, event) || covers(event, each));
    if (pattern === undefined) continue;
    logger.warn(
      `${label} has @OnEvent('${event}'), and a method has @MessageListener('${pattern}'); emit reaches only the ` +
        'first, and produce only the second; to reach both with emit, replace @MessageListener with @DurableOnEvent',
    );
  }
}

function* onEventMethods(modules: ModulesContainer): Iterable<{ readonly label: string; readonly event: string }> {
  const scanner = new MetadataScanner();
  for (const prototype of new Set(providedObjects(new DiscoveryService(modules)).map((each) => each.prototype))) {
    for (const method of scanner.getAllMethodNames(prototype)) {
      const declared = (Reflect.getMetadata(ON_EVENT_METADATA, prototype[method] as object) ?? []) as {
        event: unknown;
      }[];
      // An array is one name in segments.
      for (const { event } of [declared].flat())
        yield { label: `${prototype.constructor.name}.${method}`, event: [event].flat().map(String).join('.') };
    }
  }
}

function covers(pattern: string, name: string): boolean {
  try {
    return TopicPattern.of(pattern).matches(name);
  } catch {
    // An event's name may have characters that no topic has.
    return false;
  }
}
