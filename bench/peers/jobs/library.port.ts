import type { PoolClient } from 'pg';

export interface Work {
  readonly concurrency: number;
  readonly processor: (id: string) => Promise<void>;
  readonly onCompleted: () => void;
}

/** One queue of a job library. An error or a failed job ends the process. */
export interface Library {
  /** Returns the job's id. */
  readonly add: () => Promise<string>;
  /** Adds a job in the client's open transaction. Only mmmq and pg-boss have it. */
  readonly addIn?: (client: PoolClient) => Promise<string>;
  /** @param groups one entry per job */
  readonly addBulk: (groups: readonly (number | undefined)[]) => Promise<unknown>;
  /** Starts a worker, which runs until the process ends. */
  readonly work: (work: Work) => Promise<unknown>;
  /** Adds a job that does not start during the benchmark. Events have none. */
  readonly addDelayed?: () => Promise<unknown>;
  /** Stops or resumes a worker's polls, if they are frequent enough to slow another system. */
  readonly setResting?: (isResting: boolean) => void;
}
