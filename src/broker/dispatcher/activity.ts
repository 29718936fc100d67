import { RunningRequests } from './running-requests.js';

/** Counts a dispatcher's work in progress, so that a pause can wait for it. */
export class Activity {
  readonly requests = new RunningRequests();
  private busy = 0;
  private waiters: (() => void)[] = [];

  enter(): void {
    this.busy += 1;
  }

  leave(): void {
    this.busy -= 1;
    if (this.busy === 0) this.wakeWaiters();
  }

  /** Waits until no work is in progress, or until `isNeeded` is false after {@link wakeWaiters}. */
  async idle(isNeeded: () => boolean): Promise<void> {
    while (this.busy > 0 && isNeeded()) await new Promise<void>((resolve) => this.waiters.push(resolve));
  }

  wakeWaiters(): void {
    if (this.waiters.length > 0) for (const wake of this.waiters.splice(0)) wake();
  }
}
