import { fingerprintOf } from '../../message/index.js';

/** A row of the table. Rows are reused, so never keep a slot across an await. */
export type Slot = number;

/** What memory holds about a pending message. Its topic, id and content stay in the log. */
export interface PendingRow {
  readonly deliverAt: number;
  /** The offset of its `hold` record, which identifies it and orders messages with the same time. */
  readonly seq: number;
  /** The offset of its latest copy. */
  readonly offset: number;
  /** The size of that record. */
  readonly bytes: number;
}

/** Slot 0 is never used, so that zeroed memory means an empty chain. */
const NONE = 0;
const PAGE_BITS = 14;
const PAGE_ROWS = 1 << PAGE_BITS;
const ROW_BYTES = 40;
/** The columns of a row: three of 8 bytes, then four of 4 bytes. */
const Wide = { DELIVER_AT: 0, SEQ: 1, OFFSET: 2 } as const;
const Narrow = { HASH: 6, BYTES: 7, POSITION: 8, NEXT: 9 } as const;

const keyBytes = Buffer.alloc(512);

/**
 * The pending messages by topic and id, at 44 to 48 bytes each and outside the JavaScript heap. Rows are allocated in
 * pages, so growing copies only the hash buckets.
 */
export class PendingTable {
  #size = 0;
  #wide: Float64Array[] = [];
  #narrow: Uint32Array[] = [];
  #buckets = new Uint32Array(16);
  /** The slots from here on have never been used. */
  #end = 1;
  /** A chain of removed rows. */
  #free = NONE;

  get size(): number {
    return this.#size;
  }

  add(topic: string, id: string, { deliverAt, seq, offset, bytes }: PendingRow): Slot {
    if (this.#size >= this.#buckets.length) this.#rehash();
    const slot = this.#allocate();
    this.#setWide(slot, Wide.DELIVER_AT, deliverAt);
    this.#setWide(slot, Wide.SEQ, seq);
    this.relocate(slot, offset, bytes);
    this.#set(slot, Narrow.HASH, hashOf(topic, id));
    this.#link(slot);
    this.#size += 1;
    return slot;
  }

  remove(slot: Slot): void {
    const bucket = this.#bucketOf(this.#get(slot, Narrow.HASH));
    const next = this.#get(slot, Narrow.NEXT);
    let previous = this.#buckets[bucket] as Slot;
    if (previous === slot) this.#buckets[bucket] = next;
    else {
      while (this.#get(previous, Narrow.NEXT) !== slot) previous = this.#get(previous, Narrow.NEXT);
      this.#set(previous, Narrow.NEXT, next);
    }
    this.#set(slot, Narrow.NEXT, this.#free);
    this.#free = slot;
    this.#size -= 1;
    if (this.#size === 0 && this.#wide.length > 1) this.#shrink();
  }

  /** The rows whose topic and id have the same 32-bit hash. Only their records tell whether they match. */
  candidates(topic: string, id: string): Slot[] {
    const hash = hashOf(topic, id);
    const slots: Slot[] = [];
    for (let slot = this.#buckets[this.#bucketOf(hash)] as Slot; slot !== NONE; slot = this.#get(slot, Narrow.NEXT))
      if (this.#get(slot, Narrow.HASH) === hash) slots.push(slot);
    return slots;
  }

  find(topic: string, id: string, seq: number): Slot | undefined {
    return this.candidates(topic, id).find((slot) => this.#getWide(slot, Wide.SEQ) === seq);
  }

  rowAt(slot: Slot): PendingRow {
    return {
      deliverAt: this.deliverAt(slot),
      seq: this.#getWide(slot, Wide.SEQ),
      offset: this.offset(slot),
      bytes: this.#get(slot, Narrow.BYTES),
    };
  }

  deliverAt(slot: Slot): number {
    return this.#getWide(slot, Wide.DELIVER_AT);
  }

  offset(slot: Slot): number {
    return this.#getWide(slot, Wide.OFFSET);
  }

  relocate(slot: Slot, offset: number, bytes: number): void {
    this.#setWide(slot, Wide.OFFSET, offset);
    this.#set(slot, Narrow.BYTES, bytes);
  }

  /** Negative if `a` is released before `b`. */
  compare(a: Slot, b: Slot): number {
    return this.deliverAt(a) - this.deliverAt(b) || this.#getWide(a, Wide.SEQ) - this.#getWide(b, Wide.SEQ);
  }

  /** Where the row is in its topic's heap. */
  position(slot: Slot): number {
    return this.#get(slot, Narrow.POSITION);
  }

  setPosition(slot: Slot, position: number): void {
    this.#set(slot, Narrow.POSITION, position);
  }

  #allocate(): Slot {
    const free = this.#free;
    if (free !== NONE) {
      this.#free = this.#get(free, Narrow.NEXT);
      return free;
    }
    if (this.#end >>> PAGE_BITS === this.#wide.length) {
      const page = new ArrayBuffer(PAGE_ROWS * ROW_BYTES);
      this.#wide.push(new Float64Array(page));
      this.#narrow.push(new Uint32Array(page));
    }
    this.#end += 1;
    return this.#end - 1;
  }

  #shrink(): void {
    this.#wide = [];
    this.#narrow = [];
    this.#buckets = new Uint32Array(16);
    this.#end = 1;
    this.#free = NONE;
  }

  /** The table is larger than ever before, so no row is free. */
  #rehash(): void {
    this.#buckets = new Uint32Array(2 * this.#buckets.length);
    for (let slot = 1; slot < this.#end; slot += 1) this.#link(slot);
  }

  #link(slot: Slot): void {
    const bucket = this.#bucketOf(this.#get(slot, Narrow.HASH));
    this.#set(slot, Narrow.NEXT, this.#buckets[bucket] as Slot);
    this.#buckets[bucket] = slot;
  }

  #bucketOf(hash: number): number {
    return hash & (this.#buckets.length - 1);
  }

  #get(slot: Slot, column: number): number {
    return (this.#narrow[slot >>> PAGE_BITS] as Uint32Array)[indexOf(slot, 4) + column] as number;
  }

  #set(slot: Slot, column: number, value: number): void {
    (this.#narrow[slot >>> PAGE_BITS] as Uint32Array)[indexOf(slot, 4) + column] = value;
  }

  #getWide(slot: Slot, column: number): number {
    return (this.#wide[slot >>> PAGE_BITS] as Float64Array)[indexOf(slot, 8) + column] as number;
  }

  #setWide(slot: Slot, column: number, value: number): void {
    (this.#wide[slot >>> PAGE_BITS] as Float64Array)[indexOf(slot, 8) + column] = value;
  }
}

function indexOf(slot: Slot, columnBytes: number): number {
  return (slot & (PAGE_ROWS - 1)) * (ROW_BYTES / columnBytes);
}

/** Identifies a message among all topics. Neither part can contain a slash. */
export function keyOf(topic: string, id: string): string {
  return `${topic}/${id}`;
}

export function hashOf(topic: string, id: string): number {
  return fingerprintOf(keyBytes, 0, keyBytes.write(keyOf(topic, id), 'latin1')) >>> 0;
}
