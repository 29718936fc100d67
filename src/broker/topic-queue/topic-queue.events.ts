import type { EventEmitter2 } from '@nestjs/event-emitter';
import type { TopicQueue } from './topic-queue.js';

/**
 * The event that announces a topic queue, with a {@link TopicQueueInitialized} payload. It is emitted once per topic:
 * at startup after all `@OnEvent` listeners are attached, or right after a new topic is created. Wildcard and `onAny`
 * listeners do not get it.
 *
 * @example
 * ```ts
 * \@OnEvent(TOPIC_QUEUE_INITIALIZED)
 * onTopicQueue({ topicQueue }: TopicQueueInitialized): void { … }
 * ```
 */
export const TOPIC_QUEUE_INITIALIZED = 'topic-queue.initialized';

/** The payload of {@link TOPIC_QUEUE_INITIALIZED}: a topic queue that is ready for reads and appends. */
export class TopicQueueInitialized {
  constructor(readonly topicQueue: TopicQueue) {}
}

/**
 * The listeners that name {@link TOPIC_QUEUE_INITIALIZED} exactly. An emitter also lists those with a wildcard, which
 * expect only the application's events. They differ in that they match the name with one word replaced, too.
 * @param emitter may be a test's mock
 * @internal
 */
export function exactListeners(emitter: Partial<EventEmitter2>): ((event: TopicQueueInitialized) => unknown)[] {
  const listenersOf = (name: string): ReturnType<EventEmitter2['listeners']> => {
    const listeners = emitter.listeners?.(name);
    return Array.isArray(listeners) ? listeners : [];
  };
  const words = TOPIC_QUEUE_INITIALIZED.split(/\W/);
  const wildcards = new Set(words.flatMap((word) => listenersOf(TOPIC_QUEUE_INITIALIZED.replace(word, '\0'))));
  return listenersOf(TOPIC_QUEUE_INITIALIZED).filter((listener) => !wildcards.has(listener));
}
