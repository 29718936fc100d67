/** A row of the table. Rows are reused, so keep a slot across an await only if nothing else removes rows. */
export type Slot = number;

/** Slot 0 is never used, so that zeroed memory means an empty chain. */
const NONE = 0;
const PAGE_BITS = 14;
const PAGE_ROWS = 1 << PAGE_BITS;
/** A row begins with four columns of 4 bytes. Columns of 8 bytes follow: two, and then those of the table's owner. */
const Narrow = { HASH: 0, COUNT: 1, POSITION: 2, NEXT: 3 } as const;
const Wide = { DUE_AT: 2, SEQ: 3, OWN: 4 } as const;

/**
 * Things that wait for a time, found by a 32-bit hash. A row has a time, a sequence number that orders equal times, a
 * 32-bit count and any further numbers. It takes 36 to 40 bytes plus 8 for each of those, outside the JavaScript heap.
 * Rows are allocated in pages, so growing copies only the hash buckets.
 */
export class DueTable {
  /** In units of 8 bytes. */
  readonly #rowWidth: number;
  #size = 0;
  #wide: Float64Array[] = [];
  #narrow: Uint32Array[] = [];
  #buckets = new Uint32Array(16);
  /** The slots from here on have never been used. */
  #end = 1;
  /** A chain of removed rows. */
  #free = NONE;

  /** @param columns how many further numbers a row has */
  constructor(columns: number) {
    this.#rowWidth = Wide.OWN + columns;
  }

  get size(): number {
    return this.#size;
  }

  /** The caller must set the count and the further columns. */
  add(hash: number, dueAt: number, seq: number): Slot {
    if (this.#size >= this.#buckets.length) this.#rehash();
    const slot = this.#allocate();
    this.setDueAt(slot, dueAt);
    this.#setWide(slot, Wide.SEQ, seq);
    this.#set(slot, Narrow.HASH, hash);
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

  /** The rows with this unsigned hash. */
  candidates(hash: number): Slot[] {
    const slots: Slot[] = [];
    for (let slot = this.#buckets[this.#bucketOf(hash)] as Slot; slot !== NONE; slot = this.#get(slot, Narrow.NEXT))
      if (this.#get(slot, Narrow.HASH) === hash) slots.push(slot);
    return slots;
  }

  find(hash: number, seq: number): Slot | undefined {
    return this.candidates(hash).find((slot) => this.seq(slot) === seq);
  }

  hash(slot: Slot): number {
    return this.#get(slot, Narrow.HASH);
  }

  seq(slot: Slot): number {
    return this.#getWide(slot, Wide.SEQ);
  }

  dueAt(slot: Slot): number {
    return this.#getWide(slot, Wide.DUE_AT);
  }

  /** The row must not be in a heap. */
  setDueAt(slot: Slot, dueAt: number): void {
    this.#setWide(slot, Wide.DUE_AT, dueAt);
  }

  count(slot: Slot): number {
    return this.#get(slot, Narrow.COUNT);
  }

  setCount(slot: Slot, count: number): void {
    this.#set(slot, Narrow.COUNT, count);
  }

  column(slot: Slot, column: number): number {
    return this.#getWide(slot, Wide.OWN + column);
  }

  setColumn(slot: Slot, column: number, value: number): void {
    this.#setWide(slot, Wide.OWN + column, value);
  }

  /** Negative if `a` is due before `b`. */
  compare(a: Slot, b: Slot): number {
    return this.dueAt(a) - this.dueAt(b) || this.seq(a) - this.seq(b);
  }

  /** Where the row is in its heap. */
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
      const page = new ArrayBuffer(PAGE_ROWS * this.#rowWidth * 8);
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
    return (this.#narrow[slot >>> PAGE_BITS] as Uint32Array)[this.#startOf(slot) * 2 + column] as number;
  }

  #set(slot: Slot, column: number, value: number): void {
    (this.#narrow[slot >>> PAGE_BITS] as Uint32Array)[this.#startOf(slot) * 2 + column] = value;
  }

  #getWide(slot: Slot, column: number): number {
    return (this.#wide[slot >>> PAGE_BITS] as Float64Array)[this.#startOf(slot) + column] as number;
  }

  #setWide(slot: Slot, column: number, value: number): void {
    (this.#wide[slot >>> PAGE_BITS] as Float64Array)[this.#startOf(slot) + column] = value;
  }

  #startOf(slot: Slot): number {
    return (slot & (PAGE_ROWS - 1)) * this.#rowWidth;
  }
}

/** Hashes an offset. Two different 32-bit salts give the same offset different hashes. */
export function hashOfOffset(offset: number, salt = 0): number {
  const mixed = Math.imul((offset + Math.imul(salt, 0x9e_37_79_b1)) | 0, 0x85_eb_ca_6b);
  return (mixed ^ (mixed >>> 15)) >>> 0;
}
