import { type LogEntry, type Payload, type ReadLimits, readNewest } from '../../core/index.js';

/** The most that a node keeps for all its topics together. */
export const MAX_KEPT_BYTES: number = 4 * 1024 * 1024;
/** About what the objects of an entry take besides its payload. */
const ENTRY_OVERHEAD_BYTES = 256;

interface Tail {
  /** Consecutive, and never empty. */
  readonly entries: { readonly offset: number; readonly payload: Buffer }[];
  /** For each claim of this node on the topic, by its serial, the first offset that it still needs. */
  readonly needs: Map<number, number>;
}

/**
 * The newest entries of the topics that this node delivers. The owner sends them with their announcement, which saves
 * a read per append. Several claims and the id check may read one entry, so it stays until the checkpoints pass it.
 */
export class PushedEntries {
  /** The topic that has had undelivered entries for the longest time is first. */
  readonly #tails = new Map<string, Tail>();
  #bytes = 0;

  /** Call it before the log advances, because that wakes its readers. @param serials the claims on the topic */
  add(topic: string, from: number, payloads: readonly Payload[], serials: readonly number[]): void {
    if (this.#tails.get(topic)?.entries.at(-1)?.offset !== from - 1) this.dropBelow(topic, Infinity);
    if (serials.length === 0 || payloads.length === 0) return;
    const tail: Tail = this.#tails.get(topic) ?? { entries: [], needs: new Map() };
    this.#tails.set(topic, tail);
    for (const serial of serials) if (!tail.needs.has(serial)) tail.needs.set(serial, from);
    for (const [index, pushed] of payloads.entries()) {
      // A view of the frame or of Node's pool would retain more than is counted.
      const payload = Buffer.allocUnsafeSlow(pushed.length);
      pushed.copy(payload, 0);
      tail.entries.push({ offset: from + index, payload });
      this.#bytes += ENTRY_OVERHEAD_BYTES + payload.length;
    }
    // A paused or failing dispatcher must not displace those that keep up.
    while (this.#bytes > MAX_KEPT_BYTES) this.dropBelow(this.#tails.keys().next().value as string, Infinity);
  }

  /** @returns what a read at the owner would return, or undefined if not all of that is here */
  read(topic: string, from: number, nextOffset: number, limits: ReadLimits): LogEntry[] | undefined {
    return readNewest(this.#tails.get(topic)?.entries ?? [], from, nextOffset, limits);
  }

  /** @param offset the claim's checkpoint, or Infinity if the claim has ended */
  advance(topic: string, serial: number, offset: number): void {
    const needs = this.#tails.get(topic)?.needs;
    if (needs === undefined) return;
    if (offset === Infinity) needs.delete(serial);
    else needs.set(serial, offset);
    this.dropBelow(topic, Math.min(...needs.values()));
  }

  dropBelow(topic: string, offset: number): void {
    const entries = this.#tails.get(topic)?.entries;
    if (entries?.[0] === undefined) return;
    for (const { payload } of entries.splice(0, offset - entries[0].offset))
      this.#bytes -= ENTRY_OVERHEAD_BYTES + payload.length;
    if (entries.length === 0) this.#tails.delete(topic);
  }

  clear(): void {
    this.#tails.clear();
    this.#bytes = 0;
  }
}
