import type { Clock, WaitSignal } from './clock.js';
import { Semaphore } from './semaphore.js';
import { WaitEnd } from './wait-end.js';

/** The ordinary calls that a suspect waits for. */
export class Company {
  count = 0;
  /** Set while a suspect waits. */
  emptied: WaitEnd | undefined;

  leave(): void {
    this.count -= 1;
    if (this.count === 0) this.emptied?.end();
  }
}

/**
 * Lets a message that may have killed the consumer's process run alone in it, so that the next crash has one cause. No
 * wait is longer than the suspect's time limit, so a hung call cannot stop the others.
 */
export class Isolation {
  private readonly turn = new Semaphore(1);
  private company = new Company();

  /** Begins an ordinary call, unless a suspect runs or waits. Call `leave` after it. */
  tryJoin(): Company | undefined {
    return this.turn.hasFree ? this.count() : undefined;
  }

  /**
   * Like {@link tryJoin}, but waits for the suspects that came earlier.
   * @throws the signal's reason
   */
  join(signal: WaitSignal): Promise<Company> {
    return this.turn.run(async () => this.count(), { signal });
  }

  /**
   * Waits until nothing else runs, and then keeps other calls from starting. Each lasts at most `limitMs`.
   * @returns call `end` on it to let the others continue
   * @throws the signal's reason
   */
  async isolate(limitMs: number, clock: Clock, signal: WaitSignal): Promise<WaitEnd> {
    await this.turn.acquire({ signal });
    if (this.company.count > 0) {
      const emptied = (this.company.emptied = new WaitEnd());
      const giveUp = (): void => emptied.end();
      signal.addEventListener('abort', giveUp);
      if (!signal.aborted) await clock.sleep(limitMs, emptied);
      signal.removeEventListener('abort', giveUp);
      // The next suspect does not wait for the same calls again.
      this.company = new Company();
    }
    const isolated = new WaitEnd();
    void clock.sleep(limitMs, isolated).then(() => this.turn.release());
    return isolated;
  }

  private count(): Company {
    this.company.count += 1;
    return this.company;
  }
}
