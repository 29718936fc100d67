/** Messages with the same send count, from the end of the previous run to `until` (exclusive). */
interface Run {
  readonly until: number;
  readonly sends: number;
}

/**
 * Send counts of uncommitted messages. Every send starts at the first uncommitted message, so counts never rise with
 * the offset and a few runs describe any batch.
 */
export class SendCounts {
  /** In offset order, with decreasing `sends`. */
  private runs: readonly Run[] = [];

  /**
   * Records one send of `count` messages and forgets the committed ones before `first`.
   * @returns the send count of `first`
   */
  add(first: number, count: number): number {
    const end = first + count;
    const after = this.runs.filter(({ until }) => until > end);
    const within = this.runs
      .filter(({ until }) => until > first && until <= end)
      .map(({ until, sends }) => ({ until, sends: sends + 1 }));
    // The send ends inside a run, or after the last one.
    const isSplit = within.at(-1)?.until !== end;
    this.runs = [...within, ...(isSplit ? [{ until: end, sends: (after[0]?.sends ?? 0) + 1 }] : []), ...after];
    return this.of(first);
  }

  /** Continues from the stored count of the first uncommitted message. */
  restore(first: number, sends: number): void {
    if (sends <= this.of(first)) return;
    this.runs = [{ until: first + 1, sends }, ...this.runs.filter(({ until }) => until > first + 1)];
  }

  of(offset: number): number {
    return this.runs.find(({ until }) => until > offset)?.sends ?? 0;
  }
}
