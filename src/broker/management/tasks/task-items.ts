import type { TopicQueue } from '../../topic-queue/index.js';
import { matches, readUnlessTrimmed, type DeadLetterLog } from '../dead-letters/index.js';
import type { TaskRecord } from './task.record.js';

/** A stored message, with its original position. */
export interface TaskMessage {
  readonly topic: string;
  readonly offset: number;
  readonly payload: Buffer;
}

export interface TaskItem {
  /** In the topic that the task reads. */
  readonly offset: number;
  /** Undefined if the entry cannot be sent, or was not read. */
  readonly message?: TaskMessage | undefined;
}

/** The next items of a task. Once they are finished, it continues at `next`. */
export interface TaskItems {
  readonly items: readonly TaskItem[];
  readonly next: number;
}

/** The bytes that one step of a task reads, give or take one message. */
const STEP_BYTES = 1024 * 1024;
const QUOTE = 0x22;

/** The selected dead letters from the cursor on that are still open. */
export async function readLetters(log: DeadLetterLog, record: TaskRecord, maxCount: number): Promise<TaskItems> {
  const { kind, cursor, end, offsets, filter } = record;
  const items: TaskItem[] = [];
  const selected = offsets && new Set(offsets);
  const from = offsets === undefined ? cursor : (offsets.find((offset) => offset >= cursor) ?? end);
  const to = Math.min(end, log.nextOffset);
  if (kind === 'discard' && filter === undefined) {
    // No read has to succeed, so that even letters on a failing part of the disk can be discarded.
    await log.findVoids();
    let offset = log.nextOpen(from, to);
    for (let seen = 0; offset < to && seen < maxCount; seen += 1, offset = log.nextOpen(offset + 1, to))
      if (selected?.has(offset) ?? true) items.push({ offset });
    return { items, next: offset < to ? offset : end };
  }
  const next = await log.scan({ from, to: end, state: 'open', budget: { bytes: STEP_BYTES } }, (offset, letter) => {
    if (selected?.has(offset) === false || !matches(filter ?? {}, letter)) return true;
    // A message that was not JSON is embedded as a string, which may be truncated. Only a replay can send it.
    const isExact = letter !== undefined && letter.message[0] !== QUOTE;
    const message = isExact ? { topic: letter.topic, offset: letter.offset, payload: letter.message } : undefined;
    return items.push({ offset, message }) < maxCount && offset !== offsets?.at(-1);
  });
  return { items, next };
}

/** The messages from the cursor on. There are none if retention has just deleted them. */
export async function readMessages(
  queue: TopicQueue,
  { cursor, end }: TaskRecord,
  maxCount: number,
): Promise<TaskItems> {
  const { topic } = queue;
  const entries = await readUnlessTrimmed(queue, cursor, {
    maxCount: Math.min(maxCount, end - cursor),
    maxBytes: STEP_BYTES,
  });
  return {
    items: entries
      .filter(({ isVoid }) => isVoid !== true)
      .map(({ offset, payload }) => ({ offset, message: payload && { topic, offset, payload } })),
    next: cursor + entries.length,
  };
}
