import { systemClock, WaitEnd } from '../../common/async/index.js';
import { ErrorCode, errorMessage, MmmqError } from '../../core/index.js';

interface Waiter {
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** Runs a task again and again, one run at a time. Any number of requests for a run share the next one. */
export class Loop {
  private waiters: Waiter[] = [];
  private pause = new WaitEnd();
  private running: Promise<void> | undefined;
  private isStopped = false;

  /**
   * @param task returns the milliseconds until its next run
   * @param retryMs the time until the next run after a failure
   * @param onFailure called unless the previous run failed for the same reason
   */
  constructor(
    private readonly task: () => Promise<number>,
    private readonly retryMs: number,
    private readonly onFailure?: (reason: string) => void,
  ) {}

  start(): void {
    this.running ??= this.run();
  }

  /** Ends the current or the next pause. */
  wake(): void {
    this.pause.end();
  }

  /** Settles like the first run that starts after this call. Rejects with CLOSED once the loop is stopped. */
  next(): Promise<void> {
    if (this.isStopped) return Promise.reject(stopped());
    this.wake();
    return new Promise((resolve, reject) => this.waiters.push({ resolve, reject }));
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    this.wake();
    await this.running;
    for (const { reject } of this.waiters.splice(0)) reject(stopped());
  }

  private async run(): Promise<void> {
    let failure: string | undefined;
    while (!this.isStopped) {
      const waiters = this.waiters.splice(0);
      this.pause = new WaitEnd();
      let pauseMs = this.retryMs;
      try {
        pauseMs = await this.task();
        failure = undefined;
        for (const { resolve } of waiters) resolve();
      } catch (error) {
        if (failure !== errorMessage(error)) this.onFailure?.(errorMessage(error));
        failure = errorMessage(error);
        for (const { reject } of waiters) reject(error);
      }
      await systemClock.sleep(pauseMs, this.pause);
    }
  }
}

function stopped(): MmmqError {
  return new MmmqError(ErrorCode.CLOSED, 'the broker is stopped');
}
