const SLICES = 10;

/**
 * A timeout that counts only the time in which this process could run. After a blocked event loop or a freeze, a plain
 * timer fires before the response that arrived meanwhile is read, and fails work that is fine. Here one stall uses up
 * at most a fifth of the time.
 */
export class RunningTimer {
  private timer: NodeJS.Timeout | undefined;
  private readonly sliceMs: number;

  constructor(
    private remainingMs: number,
    private readonly onTimeout: () => void,
  ) {
    this.sliceMs = Math.ceil(remainingMs / SLICES);
    this.waitSlice();
  }

  clear(): void {
    clearTimeout(this.timer);
  }

  private waitSlice(): void {
    const waitMs = Math.min(this.sliceMs, Math.ceil(this.remainingMs));
    const startMs = performance.now();
    this.timer = setTimeout(() => {
      this.remainingMs -= Math.max(waitMs, Math.min(performance.now() - startMs, 2 * waitMs));
      if (this.remainingMs > 0) this.waitSlice();
      else this.onTimeout();
    }, waitMs);
  }
}
