import type { Slice } from './tally.js';
import type { Workload } from './workload.js';

/** The workload that the many-client targets apply to. */
export const MAIN_WORKLOAD: Workload = { clients: 64, messageBytes: 256, topics: 1 };

/** The sizes and durations of a run. */
export interface Scale {
  readonly name: 'full' | 'tiny';
  /** Every subject is measured once per round. */
  readonly rounds: number;
  /** Unmeasured time before each measurement. */
  readonly warmUpMs: number;
  readonly measureMs: number;
  /** Subjects alternate in such slices until each has been measured for `measureMs`. */
  readonly slice: Slice;
  /** The workloads of the `publish` benchmark, including the main one. */
  readonly workloads: readonly Workload[];
  /** The sizes of the stored topics, ascending. */
  readonly storedCounts: readonly number[];
  /** Number of topics in the data directory at startup. */
  readonly topicCount: number;
  /** Number of dispatchers that share those topics. */
  readonly dispatcherCount: number;
  /** Backlog size for the `backlog` benchmark and for batch delivery. */
  readonly backlogCount: number;
  /** Backlog size for the dispatchers whose throughput is measured. */
  readonly deliveryCount: number;
  /** Duration of the `soak` benchmark. */
  readonly soakMs: number;
  readonly outboxSoakSeconds: number;
  readonly outbox: OutboxSizes;
  readonly jobs: JobSizes;
  readonly fleet: FleetTimes;
  readonly postgresJobs: PostgresJobSizes;
}

/** The sizes of the benchmarks that run only on `{ postgres }`. */
export interface PostgresJobSizes {
  /** A workload of `job-contention` ends after this many jobs, or after `contendedMs`. */
  readonly contended: number;
  readonly contendedMs: number;
  /** Waiting jobs in the two stores of `job-rows`. */
  readonly fewStored: number;
  readonly manyStored: number;
  /** Transactions per round of `job-commit`. */
  readonly commits: number;
  readonly soakSeconds: number;
}

/** The durations of the fleets: one warm-up, and then `leadInMs` and `measureMs` per round. */
export interface FleetTimes {
  readonly rounds: number;
  /** V8 takes this long to optimize a fleet's processes on two cores. */
  readonly warmUpMs: number;
  /** The warm-up of publishers that run without workers. */
  readonly publisherWarmUpMs: number;
  readonly leadInMs: number;
  readonly measureMs: number;
  /** The part of `measureMs` for which a worker blocks its event loop, if that option is set. */
  readonly blockMs: number;
}

/** Job counts for the benchmarks of BullMQ's backends. */
export interface JobSizes {
  /** Unmeasured empty jobs at the start of each process. */
  readonly warmUp: number;
  readonly empty: number;
  /** Jobs whose processor waits. */
  readonly slow: number;
  /** Jobs that are added to an idle worker. */
  readonly idle: number;
  /** Waiting jobs in the larger store. The smaller one has a tenth. */
  readonly waiting: number;
  /** Adds, takes and counts per measurement on those stores. */
  readonly calls: number;
}

/** Event counts for the outbox benchmarks. */
export interface OutboxSizes {
  /** Events per measurement with several workers. */
  readonly events: number;
  /** Events per measurement with one worker, which is slower. */
  readonly eventsForOneWorker: number;
  /** Number of scopes that those events are spread over. */
  readonly scopes: number;
  /** Events that are already delivered. */
  readonly resolved: number;
  /** Events in a single scope. */
  readonly hot: number;
  /** Number of scopes with a blocked head. Each has ten events. */
  readonly blocked: number;
}

export const FULL: Scale = {
  name: 'full',
  rounds: 3,
  warmUpMs: 1_000,
  measureMs: 2_000,
  slice: { leadInMs: 20, countedMs: 100 },
  workloads: [
    { ...MAIN_WORKLOAD, clients: 8 },
    MAIN_WORKLOAD,
    { ...MAIN_WORKLOAD, topics: 100 },
    { clients: 256, messageBytes: 1_024, topics: 1 },
  ],
  storedCounts: [10_000, 10_000_000],
  topicCount: 10_000,
  dispatcherCount: 100,
  backlogCount: 1_000_000,
  deliveryCount: 200_000,
  soakMs: 600_000,
  outboxSoakSeconds: 1_800,
  outbox: { events: 4_000, eventsForOneWorker: 300, scopes: 1_000, resolved: 1_000_000, hot: 100_000, blocked: 10_000 },
  jobs: { warmUp: 5_000, empty: 20_000, slow: 4_800, idle: 400, waiting: 1_000_000, calls: 1_000 },
  fleet: { rounds: 6, warmUpMs: 60_000, publisherWarmUpMs: 4_000, leadInMs: 1_000, measureMs: 2_500, blockMs: 2_000 },
  postgresJobs: {
    contended: 10_000,
    contendedMs: 3_000,
    fewStored: 100_000,
    manyStored: 10_000_000,
    commits: 100,
    soakSeconds: 1_800,
  },
};

/** For a smoke test. The figures are meaningless. */
export const TINY: Scale = {
  name: 'tiny',
  rounds: 1,
  warmUpMs: 20,
  measureMs: 100,
  slice: { leadInMs: 5, countedMs: 50 },
  workloads: [MAIN_WORKLOAD, { clients: 8, messageBytes: 1_024, topics: 10 }],
  storedCounts: [1_000],
  topicCount: 10,
  dispatcherCount: 2,
  backlogCount: 20_000,
  deliveryCount: 20_000,
  soakMs: 1_500,
  outboxSoakSeconds: 30,
  outbox: { events: 300, eventsForOneWorker: 300, scopes: 100, resolved: 1_000, hot: 500, blocked: 100 },
  jobs: { warmUp: 100, empty: 1_500, slow: 320, idle: 10, waiting: 2_000, calls: 10 },
  fleet: { rounds: 1, warmUpMs: 200, publisherWarmUpMs: 200, leadInMs: 100, measureMs: 500, blockMs: 200 },
  postgresJobs: { contended: 2_000, contendedMs: 500, fewStored: 200, manyStored: 2_000, commits: 5, soakSeconds: 6 },
};
