/*
 * The options that mmmq adds to BullMQ's types. The root entry point declares them too, and must compile without
 * BullMQ. So this file imports nothing: TypeScript ignores the augmentation of a package that no other file imports.
 */

/** The options that mmmq adds to BullMQ's worker. */
export interface WorkerSupervision<Job> {
  /**
   * On mmmq, an attempt that takes longer fails with `MMMQ_JOB_TIMEOUT`, its signal aborts, and its slot is free. A
   * function gives each job its own timeout, or undefined for none. Redis ignores this option. Default: no limit.
   */
  jobTimeoutMs?: number | ((job: Job) => number | undefined) | undefined;
  /**
   * On mmmq, how long `close()` waits for active jobs. They then go back to the front of the queue, and spend no
   * attempt. Redis ignores this option. Default: no limit.
   */
  shutdownTimeoutMs?: number | undefined;
  /** On mmmq, lets `cancelJob` abort the signals of this worker's jobs. Redis ignores this option. Default false. */
  allowRemoteCancel?: boolean | undefined;
}

declare module 'bullmq' {
  interface DefaultJobOptions {
    /** On mmmq, the groups of a queue take turns, and `setGroupLimits` limits each. Redis ignores this option. */
    group?: { id: string | number } | undefined;
  }

  /** @ts-ignore `Job` is unknown in an application without BullMQ. Only this form of comment reaches a declaration. */
  interface WorkerOptions extends WorkerSupervision<Job> {}
}
