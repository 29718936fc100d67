import { type Message, readStored, type StoredMessage } from '../../message/index.js';
import type { TopicQueue } from '../topic-queue/index.js';

/** The message with the same id in the topic's idempotency window. */
export async function storedCopyOf(message: Message, topicQueue: TopicQueue): Promise<StoredMessage | undefined> {
  const copy = await topicQueue.firstCopyOf(message);
  if (copy === undefined) return undefined;
  const [entry] = await topicQueue.read(copy.offset, { maxCount: 1, maxBytes: 1 });
  return entry?.payload === undefined ? undefined : readStored(entry.payload);
}
