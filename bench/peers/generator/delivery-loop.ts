import { performance } from 'node:perf_hooks';
import type { Tally } from '../../harness/tally.js';
import type { Client } from './client.js';
import type { Work } from './generator.js';

/**
 * Keeps so many messages between their publish and their committed verdict. As soon as a batch of them is committed, another one is
 * published.
 */
export class DeliveryLoop {
  /** When the publish of each message that is not yet committed began. */
  private readonly publishedAtMs = new Map<number, number>();
  private next = 0;
  private drained: () => void = () => {};

  constructor(
    private readonly client: Pick<Client, 'publishMany'>,
    private readonly tally: Tally,
    private readonly work: Work,
  ) {}

  /** Publishes for as long as the slice lasts, and waits until everything was delivered: what is lost would be missed here. */
  run(): Promise<void> {
    this.fill();
    return new Promise((resolve) => (this.drained = resolve));
  }

  private fill(): void {
    const { outstanding, batchSize } = this.work;
    while (this.tally.isRunning && this.publishedAtMs.size + batchSize <= outstanding) {
      const numbers = Array.from({ length: batchSize }, (_, index) => this.next + index);
      this.next += batchSize;
      const nowMs = performance.now();
      for (const number of numbers) this.publishedAtMs.set(number, nowMs);
      void this.client.publishMany(numbers);
    }
  }

  /** The peer has the verdicts on these. */
  committed(numbers: readonly number[]): void {
    const nowMs = performance.now();
    for (const number of numbers) {
      const publishedAtMs = this.publishedAtMs.get(number);
      // One that comes a second time was counted.
      if (publishedAtMs === undefined) continue;
      this.publishedAtMs.delete(number);
      this.tally.record(nowMs - publishedAtMs);
    }
    if (!this.tally.isRunning && this.publishedAtMs.size === 0) this.drained();
    this.fill();
  }
}
