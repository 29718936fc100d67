const MIN_GATHER_MS = 20;
const MAX_GATHER_MS = 250;
/** Up to eight busy topics gather for the minimum. */
const FREE_TOPICS = 8;
const MS_PER_TOPIC = 5;

/**
 * Chooses how long the lanes of a broker gather verdicts. Each topic syncs its own checkpoint, so with many busy topics
 * the commits would take the disk from the appends. With few, a longer wait would only make a crash repeat more.
 */
export class CommitPace {
  /** The topics that have committed in this period, which lasts as long as two of the longest waits. */
  #seen = new WeakSet<object>();
  #count = 0;
  #previousCount = 0;
  #period = 0;

  /** Call it with each commit. @returns the least time until the topic's next one, unless a message waits for it */
  gatherMs(topic: object, nowMs: number): number {
    const period = Math.floor(nowMs / (2 * MAX_GATHER_MS));
    if (period !== this.#period) {
      this.#previousCount = period === this.#period + 1 ? this.#count : 0;
      this.#period = period;
      this.#seen = new WeakSet();
      this.#count = 0;
    }
    if (!this.#seen.has(topic)) this.#count += 1;
    this.#seen.add(topic);
    const moreTopics = Math.max(this.#count, this.#previousCount, FREE_TOPICS) - FREE_TOPICS;
    return Math.min(MIN_GATHER_MS + moreTopics * MS_PER_TOPIC, MAX_GATHER_MS);
  }
}
