import { DueHeap } from './due-heap.js';
import { type PendingRow, PendingTable, type Slot } from './pending-table.js';

/** A snapshot of a pending message, which stays valid across awaits. */
export interface Pending extends PendingRow {
  readonly topic: string;
  /** The topic's next offset when the release began. Undefined while the message waits. */
  readonly from: number | undefined;
}

interface TopicRows {
  readonly waiting: DueHeap;
  /** {@link Pending.from} by slot. */
  readonly releasing: Map<Slot, number>;
}

/** The pending messages: by topic and id, and for each topic by time. */
export class PendingIndex {
  #bytes = 0;
  readonly #table = new PendingTable();
  /** Only topics with a pending message. */
  readonly #topics = new Map<string, TopicRows>();

  get size(): number {
    return this.#table.size;
  }

  /** The size of the records of all pending messages. */
  get bytes(): number {
    return this.#bytes;
  }

  get topics(): readonly string[] {
    return [...this.#topics.keys()];
  }

  countOf(topic: string): number {
    const rows = this.#topics.get(topic);
    return rows === undefined ? 0 : rows.waiting.size + rows.releasing.size;
  }

  /** When the topic next needs a release: -Infinity if one is unfinished, Infinity if nothing is pending. */
  dueAt(topic: string): number {
    const rows = this.#topics.get(topic);
    if (rows === undefined) return Infinity;
    return rows.releasing.size > 0 ? -Infinity : rows.waiting.dueAt;
  }

  add(topic: string, id: string, row: PendingRow): void {
    let rows = this.#topics.get(topic);
    if (rows === undefined) {
      rows = { waiting: new DueHeap(this.#table), releasing: new Map() };
      this.#topics.set(topic, rows);
    }
    rows.waiting.add(this.#table.add(topic, id, row));
    this.#bytes += row.bytes;
  }

  get(topic: string, id: string, seq: number): Pending | undefined {
    const slot = this.#table.find(topic, id, seq);
    return slot === undefined ? undefined : this.#pendingAt(topic, slot);
  }

  /** The messages that may have this topic and id. Read their records to confirm. */
  candidates(topic: string, id: string): Pending[] {
    return this.#table.candidates(topic, id).map((slot) => this.#pendingAt(topic, slot));
  }

  /** Points to a new copy of the message. Returns false if it is not pending. */
  relocate(topic: string, id: string, { seq, offset, bytes }: PendingRow): boolean {
    const slot = this.#table.find(topic, id, seq);
    if (slot === undefined) return false;
    this.#bytes += bytes - this.#table.rowAt(slot).bytes;
    this.#table.relocate(slot, offset, bytes);
    return true;
  }

  /** Returns false unless the message was waiting. */
  beginRelease(topic: string, id: string, seq: number, from: number): boolean {
    const slot = this.#table.find(topic, id, seq);
    const rows = this.#topics.get(topic);
    if (slot === undefined || rows === undefined || rows.releasing.has(slot)) return false;
    rows.waiting.remove(slot);
    rows.releasing.set(slot, from);
    return true;
  }

  /** Returns false if the message is not pending. */
  remove(topic: string, id: string, seq: number): boolean {
    const slot = this.#table.find(topic, id, seq);
    if (slot !== undefined) this.#removeSlot(topic, slot);
    return slot !== undefined;
  }

  /**
   * Removes messages by the offset of their record, for when it is unreadable and their ids are unknown.
   * @returns the number removed
   */
  removeLost(topic: string, isLost: (offset: number) => boolean): number {
    const rows = this.#topics.get(topic);
    if (rows === undefined) return 0;
    const lost: Slot[] = [];
    for (const slots of [rows.waiting.slots, rows.releasing.keys()])
      for (const slot of slots) if (isLost(this.#table.offset(slot))) lost.push(slot);
    for (const slot of lost) this.#removeSlot(topic, slot);
    return lost.length;
  }

  /** The topic's next messages in release order: those whose release has begun, then those due by `untilMs`. */
  earliest(topic: string, maxCount: number, untilMs: number = Infinity): Pending[] {
    const rows = this.#topics.get(topic);
    if (rows === undefined) return [];
    const releasing = [...rows.releasing.keys()].sort((a, b) => this.#table.compare(a, b)).slice(0, maxCount);
    const waiting = rows.waiting.earliest(maxCount - releasing.length, untilMs);
    return [...releasing, ...waiting].map((slot) => this.#pendingAt(topic, slot));
  }

  /** The earliest messages of all topics. */
  earliestOfAll(maxCount: number): Pending[] {
    let found: Pending[] = [];
    const heads = this.topics.flatMap((topic) => this.earliest(topic, 1)).sort(byTime);
    for (const { topic } of heads.slice(0, maxCount)) {
      const untilMs = found[maxCount - 1]?.deliverAt;
      found = [...found, ...this.earliest(topic, maxCount, untilMs)].sort(byTime).slice(0, maxCount);
    }
    return found;
  }

  #pendingAt(topic: string, slot: Slot): Pending {
    const { deliverAt, seq, offset, bytes } = this.#table.rowAt(slot);
    return { topic, deliverAt, seq, offset, bytes, from: this.#topics.get(topic)?.releasing.get(slot) };
  }

  #removeSlot(topic: string, slot: Slot): void {
    const { waiting, releasing } = this.#topics.get(topic) as TopicRows;
    if (!releasing.delete(slot)) waiting.remove(slot);
    if (waiting.size + releasing.size === 0) this.#topics.delete(topic);
    this.#bytes -= this.#table.rowAt(slot).bytes;
    this.#table.remove(slot);
  }
}

function byTime(a: Pending, b: Pending): number {
  return a.deliverAt - b.deliverAt || a.seq - b.seq;
}
