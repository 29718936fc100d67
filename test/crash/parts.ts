import { RepairSweep } from './repair-sweep.js';
import { Sweep, type SweepOptions, type SweepReport } from './sweep.js';
import { WORKLOADS, type Workload } from './workloads.js';

/** How much of the search space is tested. */
export interface Extent {
  readonly crashes: Omit<SweepOptions, 'seed' | 'isBailing'>;
  /** Fractions of the damage cases, and of the errors during a repair, to test. */
  readonly repairShare: number;
  readonly repairErrorShare: number;
}

export const EVERYTHING: Extent = {
  crashes: {
    combinationsUpTo: 10,
    randomCount: 40,
    isTornEverywhere: true,
    errorShare: 1,
    errorInStartShare: 1,
    stepInStartShare: 1,
    crashesPerError: 1,
    exercisesBothWays: true,
  },
  repairShare: 1,
  repairErrorShare: 0.01,
};

/** The sample that is fast enough for the test suite. */
export const BOUNDED: Extent = {
  crashes: {
    combinationsUpTo: 2,
    randomCount: 3,
    isTornEverywhere: false,
    errorShare: 0.01,
    errorInStartShare: 0.01,
    stepInStartShare: 0.1,
    crashesPerError: 1,
    exercisesBothWays: false,
  },
  repairShare: 0.008,
  repairErrorShare: 0.02,
};

/** The parts of a workload's sweep. Each can run in its own process. */
export const PART_NAMES = ['crashes', 'errors', 'repair'] as const;
export type PartName = (typeof PART_NAMES)[number];

export interface Part {
  readonly workload: string;
  readonly part: PartName;
}

/** Workloads that together produce every kind of file: full segments, dead letters, checkpoints, markers and topics. */
const REPAIRED = ['rotation', 'dispatching', 'one producer, three topics', 'rotation, deferred index'];

export const PARTS: readonly Part[] = WORKLOADS.flatMap(({ name }) =>
  PART_NAMES.filter((part) => part !== 'repair' || REPAIRED.includes(name)).map((part) => ({ workload: name, part })),
);

/**
 * Their recovery indexes over a hundred entries, and each further crash can leave one more of them indexed. Crashing
 * all those startups at every step would take hours. The workloads with small limits do so for a few entries.
 */
const LONG_RECOVERIES = ['sixty-four producers, one topic, deferred index', 'files allocated ahead, deferred index'];

export interface PartRun {
  /** Updated while the part runs. */
  readonly report: SweepReport;
  /** @returns false if the part stopped early at the violation limit */
  run(): Promise<boolean>;
}

/** A part has tested more images than this, however short its time is. */
export const MIN_IMAGES = 10;

/**
 * @param limitMs with a limit, the part takes its cases in a random order. That depends only on the seed, so a longer
 *   run repeats a shorter one.
 */
export function partRun(
  { workload: name, part }: Part,
  extent: Extent,
  seed: number,
  isBailing: boolean,
  limitMs?: number,
): PartRun {
  const endMs = performance.now() + (limitMs ?? Infinity);
  const overFor = (report: SweepReport) => (): boolean => report.images > MIN_IMAGES && performance.now() >= endMs;
  const workload = workloadOf(name);
  if (part === 'repair') {
    const sweep = new RepairSweep(workload, {
      seed,
      isBailing,
      share: extent.repairShare,
      errorShare: extent.repairErrorShare,
    });
    return {
      report: sweep.report,
      run: async () => {
        await (limitMs === undefined ? sweep.run() : sweep.sample(overFor(sweep.report)));
        return !sweep.hasStoppedEarly;
      },
    };
  }
  // Every error leaves a different state, so exercising the broker one way is enough.
  const exercisesBothWays = extent.crashes.exercisesBothWays && part !== 'errors';
  const crashesOnlyFirstStart = extent === EVERYTHING && LONG_RECOVERIES.includes(name);
  const sweep = new Sweep(workload, { ...extent.crashes, exercisesBothWays, crashesOnlyFirstStart, seed, isBailing });
  return {
    report: sweep.report,
    run: async () => {
      const isOver = overFor(sweep.report);
      if (limitMs !== undefined) await (part === 'errors' ? sweep.sampleErrors(isOver) : sweep.sampleCrashes(isOver));
      else if (part === 'errors') await sweep.errors();
      else {
        await sweep.crashes();
        await sweep.errorsInStarts();
      }
      return !sweep.hasStoppedEarly;
    },
  };
}

function workloadOf(name: string): Workload {
  const workload = WORKLOADS.find((candidate) => candidate.name === name);
  if (workload === undefined) throw new Error(`unknown workload ${name}`);
  return workload;
}
