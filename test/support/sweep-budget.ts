/*
 * A sweep tries many random or generated cases. In the gate it gets a time limit, and a seed from the commit, so that
 * successive commits try different cases. Everywhere else it has its full size and a fixed seed.
 */

/** The gate sets and prints `MMMQ_SWEEP_SEED`. `MMMQ_CRASH_SEED` also seeds the property tests. */
export const SWEEP_SEED = Number(process.env['MMMQ_CRASH_SEED'] ?? process.env['MMMQ_SWEEP_SEED'] ?? 1);

const IS_LIMITED = process.env['MMMQ_LIMIT_SWEEPS'] === '1';

/** One of the cases in the gate, and all of them in a whole lane. */
export function oneInGate<Case>(cases: readonly Case[]): readonly Case[] {
  return cases.filter((_, index) => !IS_LIMITED || index === SWEEP_SEED % cases.length);
}

/** In the gate, the newest release and one of the others. @param releases oldest first */
export function releasesInGate(releases: readonly string[]): readonly string[] {
  return [...oneInGate(releases.slice(0, -1)), ...releases.slice(-1)];
}

/** How long a sweep may go on starting new cases: `gateMs` in the gate, and without a limit in a whole lane. */
export function sweepLimitMs(gateMs: number): number {
  return IS_LIMITED ? gateMs : Infinity;
}

/** Yields the cases until the limit has passed, and always the first. */
export function* withinSweepLimit<Case>(gateMs: number, cases: Iterable<Case>): Generator<Case> {
  const endMs = performance.now() + sweepLimitMs(gateMs);
  for (const each of cases) {
    yield each;
    if (performance.now() >= endMs) return;
  }
}
