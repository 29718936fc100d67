import type { Clock } from '../../common/async/index.js';
import type { Retention } from './retention.js';

/** Minimum pause after a run, as a multiple of its duration. Limits retention to 25% of one connection. */
const PAUSE_FACTOR = 3;

/** Runs retention periodically. A failed run is reported and the loop continues. */
export class RetentionLoop {
  private readonly stop = new AbortController();
  private running: Promise<void> | undefined;

  constructor(
    private readonly retentions: readonly Pick<Retention, 'run'>[],
    private readonly intervalMs: number,
    private readonly clock: Clock,
    private readonly on: { readonly deleted: (count: number) => void; readonly failed: (error: unknown) => void },
  ) {}

  start(): void {
    this.running = this.loop();
  }

  /** Waits for the current batch. */
  async close(): Promise<void> {
    this.stop.abort();
    await this.running;
  }

  private async loop(): Promise<void> {
    let tookMs = 0;
    for (;;) {
      await this.clock.sleep(Math.max(this.intervalMs, tookMs * PAUSE_FACTOR), this.stop.signal);
      if (this.stop.signal.aborted) return;
      const startedAt = this.clock.monotonicMs();
      try {
        for (const retention of this.retentions) this.on.deleted((await retention.run(this.stop.signal)).deletedEvents);
      } catch (error) {
        this.on.failed(error);
      }
      tookMs = this.clock.monotonicMs() - startedAt;
    }
  }
}
