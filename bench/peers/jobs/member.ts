import { join } from 'node:path';
import { CalledProgram } from '../../harness/called-program.js';
import type { Workbench } from '../../harness/workbench.js';
import type { JobStore } from './job-store.js';

/** BullMQ on a store, or another job library on a PostgreSQL database. Passed to the program as JSON. */
export type JobSystem = JobStore | { readonly kind: 'pg-boss' | 'graphile-worker'; readonly url: string };

export interface Progress {
  readonly completed: number;
  /** The time of the last completion, by {@link machineMs}. */
  readonly lastMs: number;
}

export interface MemberCalls {
  /** Adds empty jobs in bulks. With `groups`, the jobs are spread evenly over that many. */
  readonly fill: (count: number, groups?: number) => Promise<void>;
  /** Starts a worker, which runs until the process ends. */
  readonly work: () => Promise<void>;
  readonly progress: () => Progress;
}

/** One process of an application. It has connected to its job system, and can be a producer, a worker or both. */
export type Member = CalledProgram<MemberCalls>;

export function startMember(bench: Workbench, system: JobSystem): Promise<Member> {
  return CalledProgram.start(bench, join(import.meta.dirname, 'member.program.js'), system);
}

/** A monotonic clock that all processes of the machine share. */
export function machineMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
