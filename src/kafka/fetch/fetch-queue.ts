import { brokerError, KafkaCode, partitionKey, type BrokerAddress, type KafkaTransport } from '../protocol/index.js';
import { fetchRequest, type FetchedPartition, type PartitionFetch } from './fetch.requests.js';
import type { Isolation } from './fetched-record.js';

export interface PendingFetch extends PartitionFetch {
  /** Whether the broker may hold the request until records arrive. */
  readonly waits: boolean;
  isSettled: boolean;
  /** @returns false if the response had no room for the partition's next batch */
  accept(response: FetchedPartition, isFirst: boolean): boolean;
  fail(error: unknown): void;
}

export interface FetchQueueSettings {
  readonly isolation: Isolation;
  readonly maxWaitMs: number;
  readonly maxResponseBytes: number;
}

const MAX_LONG_POLLS = 4;
const MAX_IMMEDIATE_FETCHES = 4;
const SHORT_POLL_MS = 20;

/**
 * Combines the fetches for one broker into a few requests, each on its own connection.
 *
 * A long poll cannot take on another partition once it is sent. If all long polls are out, further partitions share one
 * short poll, which repeats until a long poll has room. So an idle partition never delays a busy one for long.
 */
export class FetchQueue {
  private immediate: PendingFetch[] = [];
  /** Includes the fetches of the short poll in flight. */
  private waiting: PendingFetch[] = [];
  private readonly inFlight = { immediate: 0, long: 0, short: 0 };
  private isScheduled = false;

  constructor(
    private readonly transport: KafkaTransport,
    private readonly broker: BrokerAddress,
    private readonly settings: FetchQueueSettings,
    private readonly closed: AbortSignal,
  ) {}

  add(fetch: PendingFetch): void {
    (fetch.waits ? this.waiting : this.immediate).push(fetch);
    this.schedule();
  }

  /** Waits one turn of the event loop, so that the callers of one response share the next request. */
  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    setImmediate(() => {
      this.isScheduled = false;
      this.dispatch();
    });
  }

  private dispatch(): void {
    while (this.inFlight.immediate < MAX_IMMEDIATE_FETCHES && this.immediate.length > 0) {
      const [taken, rest] = onePerPartition(this.immediate);
      this.immediate = rest;
      void this.send('immediate', taken, 0);
    }
    while (this.inFlight.long < MAX_LONG_POLLS && this.waiting.length > 0) {
      const [taken, rest] = onePerPartition(this.waiting);
      this.waiting = rest;
      void this.send('long', taken, this.settings.maxWaitMs);
    }
    this.waiting = this.waiting.filter((fetch) => !fetch.isSettled);
    if (this.inFlight.short === 0) void this.send('short', onePerPartition(this.waiting)[0], SHORT_POLL_MS);
  }

  private async send(kind: keyof typeof this.inFlight, fetches: PendingFetch[], maxWaitMs: number): Promise<void> {
    if (fetches.length === 0) return;
    const { isolation, maxResponseBytes: maxBytes } = this.settings;
    this.inFlight[kind] += 1;
    try {
      const { errorCode, partitions } = await this.transport.send(
        fetchRequest(fetches, { isolation, maxWaitMs, maxBytes }),
        { to: this.broker, holdMs: maxWaitMs, signal: this.closed },
      );
      if (errorCode !== KafkaCode.NONE) throw brokerError('fetch', errorCode);
      const responses = new Map(partitions.map((response) => [partitionKey(response), response]));
      for (const [index, fetch] of fetches.entries()) {
        const response = responses.get(partitionKey(fetch));
        // A throttled response lists no partition. The broker delays the next request itself.
        if (response === undefined) {
          if (kind !== 'short') this.add(fetch);
        } else if (kind === 'short' && isAtEnd(fetch, response, isolation)) continue;
        // Only the first partition of a request is sure to get a batch of any size.
        else if (!fetch.accept(response, index === 0)) this.immediate.unshift(fetch);
      }
    } catch (error) {
      for (const fetch of fetches) fetch.fail(error);
    } finally {
      this.inFlight[kind] -= 1;
      this.schedule();
    }
  }
}

export function endOffsetOf(response: FetchedPartition, isolation: Isolation): number {
  return isolation === 'read_committed' ? response.lastStableOffset : response.highWatermark;
}

function isAtEnd({ offset }: PendingFetch, response: FetchedPartition, isolation: Isolation): boolean {
  return response.errorCode === KafkaCode.NONE && offset >= endOffsetOf(response, isolation);
}

/** A request can name a partition only once. Drops the fetches that are settled. */
function onePerPartition(fetches: readonly PendingFetch[]): [taken: PendingFetch[], rest: PendingFetch[]] {
  const taken = new Map<string, PendingFetch>();
  const rest: PendingFetch[] = [];
  for (const fetch of fetches) {
    if (fetch.isSettled) continue;
    if (taken.has(partitionKey(fetch))) rest.push(fetch);
    else taken.set(partitionKey(fetch), fetch);
  }
  return [[...taken.values()], rest];
}
