import { performance } from 'node:perf_hooks';
import type { LoadCalls } from './contender.js';
import type { Tally } from './tally.js';

/** What a program does in the slices of its contender. */
export interface Load {
  /** Begins operations as long as the tally is running, records each, and resolves when none is under way any more. */
  readonly run: () => Promise<unknown>;
  /** Removes what it has made, behind the last slice. */
  readonly end?: () => unknown;
}

/** In a program: the calls by which it is a contender. */
export function loadCalls(tally: Tally, { run, end }: Load): LoadCalls {
  return {
    warmUp: (ms) => tally.during({ leadInMs: 0, countedMs: ms }, run).then(() => tally.reset()),
    slice: (slice) => tally.during(slice, run),
    result: async () => tally.measurement(),
    end: async () => void (await end?.()),
  };
}

/** The `run` of so many loops at once, each of which waits for its operation before it begins the next one. */
export function closedLoops(tally: Tally, loops: number, operation: () => void | Promise<unknown>): Load['run'] {
  const loop = async (): Promise<void> => {
    while (tally.isRunning) {
      const startedAtMs = performance.now();
      await operation();
      tally.record(performance.now() - startedAtMs);
    }
  };
  return () => Promise.all(Array.from({ length: loops }, loop));
}
