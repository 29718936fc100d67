/*
 * durations.json has the cost of specs by lane, as [elapsed seconds, CPU seconds]. The elapsed time decides which specs
 * start first. The CPU time depends less on a spec's neighbours, so it decides what may stay outside the gate.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isInPart } from './selection.mjs';

export const DURATIONS_FILE = join(import.meta.dirname, 'durations.json');

/** Shorter specs fill the end of a run in any order. */
const LONG_SECONDS = 10;

export function readDurations() {
  return JSON.parse(readFileSync(DURATIONS_FILE, 'utf8'));
}

/** The durations of a lane after a run. Only passing specs count, each with its slowest engine. */
export function withResults(lane, durations, results) {
  const passed = results.filter(({ status }) => status === 'passed').toSorted((a, b) => a.seconds - b.seconds);
  const measured = passed.map(({ spec, seconds, cpuSeconds }) => [spec, [seconds, cpuSeconds].map(Math.round)]);
  const kept = Object.entries({ ...durations, ...Object.fromEntries(measured) }).filter(
    ([spec, [seconds]]) => seconds >= LONG_SECONDS || isInPart('rest', lane, spec),
  );
  return Object.fromEntries(kept.toSorted(([a], [b]) => (a < b ? -1 : 1)));
}
