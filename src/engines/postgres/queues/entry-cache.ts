import type { LogEntry, ReadLimits } from '../../../core/index.js';

/** Of each generation. */
const MAX_BYTES = 8 * 1024 * 1024;
const BYTES_PER_ENTRY = 150;

/** The entries that a node has last read or written. A job that another node has just added thus needs no read. */
export class EntryCache {
  private young = new Map<number, LogEntry>();
  private old = new Map<number, LogEntry>();
  private youngBytes = 0;

  add(entries: readonly LogEntry[]): void {
    for (const entry of entries) {
      this.young.set(entry.offset, entry);
      this.youngBytes += BYTES_PER_ENTRY + (entry.payload?.length ?? 0);
      if (this.youngBytes >= MAX_BYTES) [this.old, this.young, this.youngBytes] = [this.young, new Map(), 0];
    }
  }

  /** @returns consecutive entries, or none if the first is not cached */
  read(from: number, { maxCount, maxBytes }: ReadLimits): LogEntry[] {
    const entries: LogEntry[] = [];
    for (let bytes = 0; entries.length < maxCount && bytes < maxBytes;) {
      const offset = from + entries.length;
      const entry = this.young.get(offset) ?? this.old.get(offset);
      if (entry === undefined) break;
      entries.push(entry);
      bytes += entry.payload?.length ?? 0;
    }
    return entries;
  }
}
