import { type ChangeSet, type EventRecord, type QueueState, textOf, type Transaction } from '../state/index.js';
import { metaNumber } from './queue-settings.js';

/*
 * A queue's events are stored in batches. A batch is a note: its position is the id of its last event, its value is
 * the number of events, and its text holds them.
 */
const EVENTS = 'events';
const DEFAULT_MAX_EVENTS = 10_000;
/** Events hold results, which can be large. */
const MAX_BYTES = 64 * 1024 * 1024;
const BATCH_MAX_EVENTS = 500;
const BATCH_MAX_LENGTH = 1024 * 1024;
const READ_MAX_BATCHES = 1_000;

/** Both parts never decrease, so an id keeps its place across restarts. */
export type EventId = readonly [ms: number, seq: number];

/** Stores the events of one group. Older events make room first, so a reader that keeps up misses none. */
export function storeEvents(tx: Transaction, events: ChangeSet['events']): void {
  const byQueue = new Map<string, EventRecord[]>();
  for (const { queue, record } of events)
    if (byQueue.get(queue)?.push(record) === undefined) byQueue.set(queue, [record]);
  for (const [name, records] of byQueue) {
    const queue = tx.queue(name);
    trimEvents(tx, queue, metaNumber(queue, 'opts.maxLenEvents') ?? DEFAULT_MAX_EVENTS);
    let [from, length] = [0, 0];
    for (const [index, record] of records.entries()) {
      for (const field of record) if (typeof field === 'string') length += field.length;
      if (index + 1 < records.length && index + 1 - from < BATCH_MAX_EVENTS && length < BATCH_MAX_LENGTH) continue;
      const [score, seq] = record;
      const text = textOf(JSON.stringify(records.slice(from, index + 1)));
      tx.putNote(queue, EVENTS, String(seq), { score, seq, value: index + 1 - from, text });
      [from, length] = [index + 1, 0];
    }
  }
}

/**
 * Deletes the oldest batches while at least `maxCount` events remain.
 * @returns the number of events deleted
 */
export function trimEvents(tx: Transaction, queue: QueueState, maxCount: number): number {
  let deleted = 0;
  for (;;) {
    const { rows, total, logBytes } = queue.table<number>(EVENTS);
    const { first } = rows;
    if (first === undefined || (total - first.value < maxCount && logBytes <= MAX_BYTES)) return deleted;
    deleted += first.value;
    tx.delete(queue, first);
  }
}

export function publishEvent(tx: Transaction, queue: QueueState, fields: readonly string[], maxCount: number): EventId {
  const bytes = fields.reduce((sum, field) => sum + Buffer.byteLength(field), 0);
  tx.assertSize(bytes, 'the event');
  trimEvents(tx, queue, maxCount);
  const [ms, seq] = tx.emit(queue, ...fields);
  return [ms, seq];
}

/** An id after every event so far, and before every later one. */
export function lastEventId({ state }: Transaction): EventId {
  return [state.eventMs, state.seq];
}

function isAfter(ms: number, seq: number, id: EventId): boolean {
  return ms > id[0] || (ms === id[0] && seq > id[1]);
}

export function hasEventsAfter(queue: QueueState | undefined, id: EventId): boolean {
  const last = queue?.table(EVENTS).rows.last;
  return last !== undefined && isAfter(last.score, last.seq, id);
}

export interface EventPage {
  readonly events: readonly EventRecord[];
  /** Where the next read starts. It also passes events that are lost. */
  readonly next: EventId;
}

export function readEvents(tx: Transaction, queue: QueueState, after: EventId): EventPage | Promise<EventPage> {
  const { rows } = queue.table(EVENTS);
  const from = rows.countBefore(after[0], after[1] + 1);
  const batches = rows.slice(from, from + READ_MAX_BATCHES);
  const last = batches.at(-1);
  return tx.load(
    batches.map(({ text }) => text ?? '[]'),
    (loaded) => ({
      events: loaded
        .flatMap((text) => (typeof text === 'string' ? (JSON.parse(text) as EventRecord[]) : []))
        .filter(([ms, seq]) => isAfter(ms, seq, after)),
      next: last === undefined ? after : [last.score, last.seq],
    }),
  );
}
