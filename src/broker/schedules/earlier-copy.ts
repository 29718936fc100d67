import { isTrimmed } from '../../core/index.js';
import { readStored } from '../../message/index.js';
import type { TopicQueue } from '../topic-queue/index.js';

const READ_LIMITS = { maxCount: 1000, maxBytes: 1024 * 1024 };
/** A message is stored soon after its due time, or soon after the downtime that delayed it. */
const MAX_SEARCHED = 1_000_000;

/**
 * Whether the topic has a message with this id. The topic's own id check is not enough: while the node that published
 * it is replaced, other nodes can push the id out of the window.
 * @param sinceMs the message cannot have been stored before this time
 */
export async function hasEarlierCopy(topicQueue: TopicQueue, id: string, sinceMs: number): Promise<boolean> {
  await topicQueue.refresh();
  let offset = await topicQueue.offsetAt(sinceMs);
  const end = Math.min(topicQueue.nextOffset, offset + MAX_SEARCHED);
  while (offset < end) {
    try {
      const entries = await topicQueue.read(offset, READ_LIMITS);
      if (entries.some(({ payload }) => payload?.includes(id) === true && readStored(payload)?.id === id)) return true;
      offset += entries.length;
    } catch (error) {
      if (!isTrimmed(error) || topicQueue.firstOffset <= offset) throw error;
      offset = topicQueue.firstOffset;
    }
  }
  return false;
}
