/** Topics inspected and repaired concurrently: enough to keep a disk busy, few enough to limit memory. */
const MAX_CONCURRENT_RECOVERIES = 32;

/**
 * Runs `work` for every topic with limited concurrency, continuing after failures.
 * @returns the results, in topic order
 * @throws the first error, after all work has settled
 */
export async function forEachTopic<T, R>(topics: readonly T[], work: (topic: T) => Promise<R>): Promise<R[]> {
  const outcomes: PromiseSettledResult<R>[] = [];
  // The workers share one iterator, so a waiting topic costs nothing.
  const waiting = topics.entries();
  const worker = async (): Promise<void> => {
    for (const [index, topic] of waiting) [outcomes[index]] = await Promise.allSettled([work(topic)]);
  };
  await Promise.all(Array.from({ length: MAX_CONCURRENT_RECOVERIES }, worker));
  return outcomes.map((outcome) => {
    if (outcome.status === 'rejected') throw outcome.reason;
    return outcome.value;
  });
}
