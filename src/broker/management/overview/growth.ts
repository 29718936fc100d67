const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
/** A shorter observation would turn every burst into an alarm. */
const MIN_SPAN_MS = 10 * MINUTE_MS;

/** Estimates how fast the stored data grows, over about the last day. */
export class Growth {
  private readonly samples: { readonly atMs: number; readonly bytes: number }[] = [];

  /**
   * Records the size, at most once a minute.
   * @param atMs monotonic time
   * @returns undefined unless the data has grown
   */
  bytesPerDay(atMs: number, bytes: number): number | undefined {
    const { samples } = this;
    if (atMs - (samples.at(-1)?.atMs ?? -Infinity) >= MINUTE_MS) samples.push({ atMs, bytes });
    while (atMs - (samples[1]?.atMs ?? atMs) >= DAY_MS) samples.shift();
    const [oldest = { atMs, bytes }] = samples;
    const spanMs = atMs - oldest.atMs;
    return spanMs >= MIN_SPAN_MS && bytes > oldest.bytes ? ((bytes - oldest.bytes) * DAY_MS) / spanMs : undefined;
  }
}
