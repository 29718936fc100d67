/** One value per round, in the order of the rounds. */
export type Series = readonly number[];

export function median(series: Series): number {
  const sorted = series.toSorted((a, b) => a - b);
  const middle = Math.floor(sorted.length / 2);
  const upper = sorted[middle] ?? Number.NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2;
}

/** By nearest rank. NaN if there are no values. */
export function percentile(values: readonly number[], percent: number): number {
  return values.toSorted((a, b) => a - b)[Math.ceil((values.length * percent) / 100) - 1] ?? Number.NaN;
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

/** Extracts one figure from every round. Undefined if any round lacks it. */
export function seriesOf<Result>(
  results: readonly Result[],
  figure: (result: Result) => number | undefined,
): Series | undefined {
  const values = results.map(figure).filter((value) => value !== undefined);
  return values.length === results.length ? values : undefined;
}

/**
 * Divides one subject's figure by another's per round, because a disturbance in a round affects both. Undefined if
 * either lacks the figure.
 */
export function ratioOf<Result>(
  numerator: readonly Result[],
  denominator: readonly Result[],
  figure: (result: Result) => number | undefined,
): Series | undefined {
  const numerators = seriesOf(numerator, figure);
  const denominators = seriesOf(denominator, figure);
  return denominators && numerators?.map((value, round) => value / (denominators[round] ?? Number.NaN));
}
