import { ErrorCode, MmmqError } from '../../../../foundation/core/index.js';

/** Past a limit, a call is rejected and stores nothing. */
export interface QueueLimits {
  /** The size of a job's data, result or progress, or of a log line, in bytes. Default 8 MiB, at most 128 MiB. */
  readonly maxDataBytes: number;
  /** The number of jobs in all queues and states. Default ten million. */
  readonly maxJobs: number;
  /** The number of queues that hold jobs. Default 10,000. */
  readonly maxQueues: number;
  /** The number of jobs in one bulk or flow. Default 100,000. */
  readonly maxBulkJobs: number;
  /** The size of one bulk or flow in bytes. Default 256 MiB. */
  readonly maxBulkBytes: number;
  /** The number of levels of a flow. Default 1,000. */
  readonly maxFlowDepth: number;
}

/** The `age` of a connection's `removeOnComplete` and `removeOnFail`, in seconds. */
export type RetentionAges = Readonly<Partial<Record<'completed' | 'failed', number | undefined>>>;

/** What a client's calls may do. A server ignores a field that it does not know. */
export interface ClientLimits extends QueueLimits {
  /** An add replaces only a job that is also past this age. Without one, a worker must confirm the stored rule. */
  readonly ages?: RetentionAges | undefined;
}

/** Only the rule that the workers have stored decides for such a client's adds. */
export const ANY_AGE: RetentionAges = { completed: 0, failed: 0 };

export const DEFAULT_LIMITS: QueueLimits = {
  maxDataBytes: 8 * 1024 * 1024,
  maxJobs: 10_000_000,
  maxQueues: 10_000,
  maxBulkJobs: 100_000,
  maxBulkBytes: 256 * 1024 * 1024,
  maxFlowDepth: 1_000,
};

/** What a connection can raise its limits to. */
export const HIGHEST_LIMITS: QueueLimits = {
  // The longest string in Node.js is twice as long, and a text is copied into others.
  maxDataBytes: 128 * 1024 * 1024,
  maxJobs: Number.MAX_SAFE_INTEGER,
  maxQueues: Number.MAX_SAFE_INTEGER,
  maxBulkJobs: Number.MAX_SAFE_INTEGER,
  maxBulkBytes: Number.MAX_SAFE_INTEGER,
  maxFlowDepth: Number.MAX_SAFE_INTEGER,
};

const REMEDIES: Partial<Record<keyof QueueLimits, string>> = {
  maxJobs: 'remove finished jobs with queue.clean() and the option removeOnComplete',
  maxQueues: 'remove unused queues with queue.obliterate()',
};

/** @param what the measured quantity, such as "the number of jobs" */
export function assertWithin(limits: QueueLimits, name: keyof QueueLimits, value: number, what: string): void {
  if (value <= limits[name]) return;
  throw new MmmqError(
    ErrorCode.QUEUE_LIMIT,
    `${what} would be ${value}, above the limit of ${limits[name]}, so nothing was stored; ` +
      `${REMEDIES[name] ?? 'reduce it'}, or raise limits.${name} of the connection`,
  );
}

/** Whether {@link assertWithin} has rejected a call for `maxJobs`. Only the code and the message cross the wire. */
export function isJobLimitError(error: unknown): boolean {
  return error instanceof MmmqError && error.code === ErrorCode.QUEUE_LIMIT && error.message.includes('maxJobs');
}
