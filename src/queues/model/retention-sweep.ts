import { monotonicMs, nextTurn } from '../../common/async/index.js';
import type { QueueCall } from './queue-access.js';
import { ALL_QUEUES, type RetainedList, type RetentionRules } from './rules/index.js';
import type { Position } from './state/index.js';

/** How long a job that had to stay is not read again. Its parent may finish meanwhile. */
const REVISIT_MS = 3_600_000;

export interface SweepOptions {
  /** The caller's own rules. Without them, the stored ones apply as they are. */
  readonly rules?: RetentionRules;
  /** Runs between two steps. By default, it waits for the next turn of the event loop. */
  readonly pause?: () => Promise<void>;
}

export interface SweepResult {
  readonly removed: number;
  /** The time until the next job reaches its age, or infinity. */
  readonly nextInMs: number;
}

/** Removes the expired jobs in small steps. Any number of processes may do that concurrently. */
export class RetentionSweep {
  /** By state and queue, the last job that was looked at. */
  readonly #positions = new Map<string, Position>();
  #revisitAtMs = 0;

  constructor(private readonly options: SweepOptions = {}) {}

  async run(call: QueueCall, queue: string = ALL_QUEUES): Promise<SweepResult> {
    if (monotonicMs() >= this.#revisitAtMs) {
      this.#positions.clear();
      this.#revisitAtMs = monotonicMs() + REVISIT_MS;
    }
    let removed = 0;
    let nextInMs = Infinity;
    for (const list of await call('listRetained', queue, this.options.rules)) {
      if (list.hasExpired) removed += await this.#sweep(call, list);
      nextInMs = Math.min(nextInMs, list.nextInMs ?? Infinity);
    }
    return { removed, nextInMs };
  }

  async #sweep(call: QueueCall, { queue, state }: RetainedList): Promise<number> {
    const key = `${state} ${queue}`;
    let removed = 0;
    for (;;) {
      const { jobs, last, isDone } = await call(
        'selectExpired',
        queue,
        state,
        this.options.rules,
        this.#positions.get(key),
      );
      if (jobs.length > 0) removed += await call('removeExpired', queue, state, jobs);
      if (last !== undefined) this.#positions.set(key, last);
      if (isDone) return removed;
      await (this.options.pause ?? nextTurn)();
    }
  }
}
