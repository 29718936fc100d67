import { setImmediate } from 'node:timers/promises';
import { crc32c } from '@node-rs/crc32';
import { isTrimmed, type Checkpoint, type LogEntry } from '../../../core/index.js';
import { readStored } from '../../../message/index.js';
import { logger, logPrefix } from '../dispatcher.runtime.js';
import type { WorkerCounters } from '../subscription.js';
import { outcomeOfUnsendable, type DeliveryDependencies } from '../topic-delivery.js';
import { LaneReader } from './lane-reader.js';
import { decodeLaneState, type LaneOrder } from './lane-state.js';
import { LaneTable, type LaneTableOptions } from './lane-table.js';

const DEFAULT_WINDOW = 1024;

/** Fills a topic's lane table from the log. It reads only until a lane is ready, so the table stays small. */
export class LaneScanner {
  readonly reader: LaneReader;
  private readonly options: LaneTableOptions;
  private didSearchLast = false;

  constructor(
    private readonly deps: DeliveryDependencies,
    order: LaneOrder,
    private readonly counters: WorkerCounters,
  ) {
    const { window = DEFAULT_WINDOW } = deps.dispatcher;
    this.reader = new LaneReader(deps.topicQueue);
    this.options = { order, window, budget: deps.group.waitingBudget, onLost: (count) => this.reportLost(count) };
  }

  emptyTable(next: number): LaneTable {
    return new LaneTable(this.options, next);
  }

  /** @returns undefined if the checkpoint has no state that matches the order and the log */
  async restoredTable(checkpoint: Checkpoint): Promise<LaneTable | undefined> {
    const { claim, topicQueue } = this.deps;
    const state = decodeLaneState(this.options.order, checkpoint);
    if (state === undefined) return undefined;
    await claim.log.refresh();
    if (state.next > topicQueue.nextOffset || state.next <= topicQueue.firstOffset) return undefined;
    if (checksumOf(await this.reader.readOne(state.next - 1)) !== state.lastChecksum) return undefined;
    const keys: (string | undefined)[] = [];
    for (const { offset } of this.options.order === 'key' ? state.heads : []) {
      const entry = offset < topicQueue.firstOffset ? undefined : await this.reader.readOne(offset);
      // Without the head's key, the lane's other messages cannot be told from finished ones.
      if (entry?.payload === undefined) return undefined;
      keys.push(this.keyOf(entry.payload));
    }
    return LaneTable.restore(this.options, state, keys);
  }

  canRead(table: LaneTable): boolean {
    return this.canScan(table) || table.searchFrom !== undefined;
  }

  /** Does one read. A long search for one key's next message takes turns with the scan for other keys. */
  async read(table: LaneTable): Promise<void> {
    const from = this.didSearchLast && this.canScan(table) ? undefined : table.searchFrom;
    this.didSearchLast = from !== undefined;
    try {
      await (from === undefined ? this.scan(table) : this.search(table, from));
    } catch (error) {
      // Another node may have trimmed the topic. The next read then begins at the first offset.
      if (isTrimmed(error)) await this.deps.claim.log.refresh();
      if (!isTrimmed(error) || (from ?? table.next) >= this.deps.topicQueue.firstOffset) throw error;
    }
    // A read from memory or the page cache may never leave the microtask queue.
    if (!table.hasReady && this.canRead(table)) await setImmediate();
  }

  /** Scans the entries in memory, up to the next message that opens a lane. */
  scanHeld(table: LaneTable): void {
    let last: LogEntry | undefined;
    for (let entry = this.reader.held(table.next); entry !== undefined; entry = this.reader.held(table.next)) {
      this.scanEntry(table, entry);
      if (table.isFull) break;
      last = entry;
      if (table.hasReady) break;
    }
    if (last !== undefined) table.lastChecksum = checksumOf(last);
  }

  private canScan(table: LaneTable): boolean {
    return !table.isFull && table.next < this.deps.topicQueue.nextOffset;
  }

  private async scan(table: LaneTable): Promise<void> {
    const { firstOffset } = this.deps.topicQueue;
    if (table.next < firstOffset) {
      const lost = firstOffset - table.next;
      table.pass(lost);
      if (!table.isFull) this.reportLost(lost);
      return;
    }
    if (this.reader.held(table.next) === undefined) await this.reader.readAhead(table.next);
    this.scanHeld(table);
  }

  private scanEntry(table: LaneTable, entry: LogEntry): void {
    const { dispatcher, topicQueue } = this.deps;
    const { offset, payload } = entry;
    if (payload !== undefined && dispatcher.headerFilter?.excludes(payload) !== true) {
      table.scan(this.keyOf(payload));
      return;
    }
    table.pass(1);
    if (table.isFull) return;
    const unsendable = entry.payload === undefined ? entry : { offset, filtered: 1 };
    const outcome = outcomeOfUnsendable(unsendable, dispatcher.name, topicQueue.topic);
    if (outcome !== undefined) this.counters[outcome] += 1;
  }

  private async search(table: LaneTable, from: number): Promise<void> {
    const { dispatcher, topicQueue } = this.deps;
    const { firstOffset } = topicQueue;
    const start = Math.max(from, firstOffset);
    const entries = start < table.next ? await this.reader.readAhead(start) : [];
    const keys = entries
      .slice(0, table.next - start)
      .map(({ payload }) =>
        payload && dispatcher.headerFilter?.excludes(payload) !== true ? this.keyOf(payload) : undefined,
      );
    table.rescan(start, keys, firstOffset);
  }

  private keyOf(payload: Buffer): string | undefined {
    return this.options.order === 'key' ? readStored(payload)?.key : undefined;
  }

  private reportLost(count: number): void {
    const { dispatcher, topicQueue } = this.deps;
    this.counters.lostToRetention += count;
    logger.error(
      `${logPrefix(dispatcher.name, topicQueue.topic, undefined)}: retention or a purge deleted undelivered ` +
        `messages (${count})`,
    );
  }
}

function checksumOf({ payload }: LogEntry): number {
  return payload === undefined ? 0 : crc32c(payload);
}
