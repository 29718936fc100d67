import { join } from 'node:path';
import { CalledProgram } from '../../harness/called-program.js';
import type { Workbench } from '../../harness/workbench.js';
import type { JobStore } from './job-store.js';

export const CONCURRENCY = 64;
export const BULK_SIZE = 1_000;

export interface ApplicationInput {
  readonly store: JobStore;
  /** The size of a job's data as JSON. */
  readonly jobBytes: number;
}

export interface Timeouts {
  readonly jobTimeoutMs: number;
  readonly shutdownTimeoutMs: number;
}

export interface Throughput {
  readonly perSecond: number;
  /** CPU time of the application per job, in microseconds. */
  readonly cpuMicros: number;
}

export interface Latency {
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** The median time of one call, with one call at a time. */
export interface CallTimes {
  readonly addMs: number;
  readonly takeMs: number;
  readonly countMs: number;
}

/** Each call but `fill` leaves as many waiting jobs as it found. A job that fails ends the program. */
export interface ApplicationCalls {
  /** Opens the queue. It must be the first call. */
  readonly open: () => Promise<void>;
  /** Adds jobs in bulks while a worker runs them, from the first add to the last completion. */
  readonly emptyJobs: (count: number, timeouts?: Timeouts) => Promise<Throughput>;
  /** Returns the jobs per second of a worker whose processor waits, once it has reached its concurrency. */
  readonly slowJobs: (count: number, processorMs: number) => Promise<number>;
  /** Returns the jobs per second of a worker that makes one call at a time to a handler, with `size` jobs each. */
  readonly batchedJobs: (count: number, handlerMs: number, size: number) => Promise<number>;
  /** Adds one job at a time to an idle worker, and measures until the processor starts. */
  readonly idleJobs: (count: number) => Promise<Latency>;
  /** Adds jobs that stay waiting. */
  readonly fill: (count: number) => Promise<void>;
  readonly waitingCount: () => Promise<number>;
  readonly callTimes: (count: number) => Promise<CallTimes>;
  /** Resident memory in megabytes (10⁶ bytes). */
  readonly memoryMb: () => number;
  readonly close: () => Promise<void>;
}

/** A process with one queue of unmodified BullMQ, which is both its producer and its worker. */
export type Application = CalledProgram<ApplicationCalls>;

export function startApplication(bench: Workbench, input: ApplicationInput): Promise<Application> {
  return CalledProgram.start(bench, join(import.meta.dirname, 'application.program.js'), input);
}

export async function stopApplication(application: Application): Promise<void> {
  await application.call('close');
  await application.stop();
}
