/** Keeps the record far below the size limit of a control entry. */
const MAX_RANGES = 200;

type Range = readonly [topic: string, from: number, to: number];

/** What seeks and a start position have moved a dispatcher past. A checkpoint does not tell that from a delivery. */
export interface SkippedRanges {
  readonly ranges: readonly Range[];
  /** Any message that was stored up to this time may have been skipped too. */
  readonly unknownUntilMs?: number | undefined;
}

export const NOTHING_SKIPPED: SkippedRanges = { ranges: [] };

export function unknownUntilNow(): SkippedRanges {
  return { ranges: [], unknownUntilMs: Date.now() };
}

/** A move backwards delivers the skipped messages after all. */
export function skippedAfterMove(
  { ranges: before, unknownUntilMs }: SkippedRanges,
  targets: ReadonlyMap<string, number>,
  positionIn: (topic: string) => number,
): SkippedRanges {
  const ranges = [
    ...before.map(([topic, from, to]): Range => [topic, from, Math.min(to, targets.get(topic) ?? to)]),
    ...Array.from(targets, ([topic, to]): Range => [topic, positionIn(topic), to]),
  ].filter(([, from, to]) => from < to);
  return ranges.length > MAX_RANGES ? unknownUntilNow() : { ranges, unknownUntilMs };
}
