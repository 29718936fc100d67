import type { DueTable, Slot } from './due-table.js';

const MIN_CAPACITY = 8;

/** A binary heap of some rows of a table, earliest first. Each topic has its own, so none can block another. */
export class DueHeap {
  #slots = new Uint32Array(MIN_CAPACITY);
  #size = 0;

  constructor(private readonly table: DueTable) {}

  get size(): number {
    return this.#size;
  }

  /** Infinity if the heap is empty. */
  get dueAt(): number {
    return this.#size === 0 ? Infinity : this.table.dueAt(this.#at(0));
  }

  /** In no order. The view is invalid after a change. */
  get slots(): Uint32Array {
    return this.#slots.subarray(0, this.#size);
  }

  add(slot: Slot): void {
    if (this.#size === this.#slots.length) this.#resize(2 * this.#size);
    this.#size += 1;
    this.#siftUp(this.#size - 1, slot);
  }

  remove(slot: Slot): void {
    const position = this.table.position(slot);
    this.#size -= 1;
    const last = this.#at(this.#size);
    if (last !== slot) this.#siftUp(this.#siftDown(position, last), last);
    if (this.#slots.length > MIN_CAPACITY && this.#size < this.#slots.length / 4) this.#resize(this.#slots.length / 2);
  }

  /** The earliest slots in order, up to a count and a time. The heap does not change. */
  earliest(maxCount: number, untilMs: number): Slot[] {
    const found: Slot[] = [];
    // The children of the slots found, latest first.
    const frontier: Slot[] = this.#size === 0 ? [] : [this.#at(0)];
    while (found.length < maxCount) {
      const slot = frontier.pop();
      if (slot === undefined || this.table.dueAt(slot) > untilMs) break;
      found.push(slot);
      const left = 2 * this.table.position(slot) + 1;
      for (let child = left; child < Math.min(left + 2, this.#size); child += 1)
        this.#insert(frontier, this.#at(child));
    }
    return found;
  }

  #insert(latestFirst: Slot[], slot: Slot): void {
    let [low, high] = [0, latestFirst.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.table.compare(latestFirst[middle] as Slot, slot) > 0) low = middle + 1;
      else high = middle;
    }
    latestFirst.splice(low, 0, slot);
  }

  #siftUp(start: number, slot: Slot): void {
    let position = start;
    while (position > 0) {
      const parent = (position - 1) >>> 1;
      if (this.table.compare(this.#at(parent), slot) < 0) break;
      this.#place(position, this.#at(parent));
      position = parent;
    }
    this.#place(position, slot);
  }

  /** @returns the position that is left free for the slot */
  #siftDown(start: number, slot: Slot): number {
    let position = start;
    for (let child = 2 * position + 1; child < this.#size; child = 2 * position + 1) {
      if (child + 1 < this.#size && this.table.compare(this.#at(child + 1), this.#at(child)) < 0) child += 1;
      if (this.table.compare(slot, this.#at(child)) < 0) break;
      this.#place(position, this.#at(child));
      position = child;
    }
    return position;
  }

  #at(position: number): Slot {
    return this.#slots[position] as Slot;
  }

  #place(position: number, slot: Slot): void {
    this.#slots[position] = slot;
    this.table.setPosition(slot, position);
  }

  #resize(capacity: number): void {
    const slots = new Uint32Array(capacity);
    slots.set(this.slots);
    this.#slots = slots;
  }
}
