import Sequencer from '@jest/test-sequencer';
import { readDurations } from './durations.mjs';
import { isOnEngine, laneOf, readPlan, specOf } from './plan.mjs';
import { Reports } from './reports.mjs';
import { isInPart } from './selection.mjs';

/**
 * Keeps the planned specs that have no result yet, and starts the longest first, so that none ends the run alone. Jest
 * orders the short ones: by their times in an earlier run, or else by size.
 */
export default class LongestFirst extends Sequencer {
  async sort(tests) {
    const { part, folder, runtimes } = readPlan();
    const reports = new Reports(folder);
    const results = new Map(Object.keys(runtimes).map((lane) => [lane, reports.resultsOf(lane)]));
    const hasResult = (test) =>
      results
        .get(laneOf(test))
        .some((result) => result.spec === specOf(test) && result.isOnEngine === isOnEngine(test));
    const durations = readDurations();
    const secondsOf = (test) => durations[laneOf(test)]?.[specOf(test)]?.[0] ?? 0;
    const planned = tests.filter((test) => isInPart(part, laneOf(test), specOf(test)) && !hasResult(test));
    return (await super.sort(planned)).toSorted((a, b) => secondsOf(b) - secondsOf(a));
  }
}
