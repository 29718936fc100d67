import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { CalledProgram } from '../../harness/called-program.js';
import { cpuMsBetween, cpuMsOf } from '../../harness/process-usage.js';
import type { FleetTimes } from '../../harness/scale.js';
import { median, sum } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import { cpuMsOfTree } from '../generator/process-tree.js';
import { walBytesOf } from './database-work.js';
import { type JobSystem, machineMs } from './member.js';

export const WORKER_CONCURRENCY = 10;
export const JOB_MS = 20;
export const ADD_LOOPS = 16;
/** From the end of a loop's add to the start of its next one. */
export const ADD_PAUSE_MS = 5;

/** Nearly every queue has a retry or a scheduled job waiting. */
const DELAYED_JOBS = 20;
/** Workers that start nothing for this long have stopped. */
const PROGRESS_MS = 30_000;
const POLL_MS = 100;

/** A span of time, by {@link machineMs}. */
export interface Period {
  readonly startMs: number;
  readonly endMs: number;
}

export interface Add extends Period {
  readonly id: string;
}

/** When a processor received a job. */
export type Start = readonly [id: string, ms: number];

export interface AddFigures {
  readonly addsPerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
}

export interface FleetFigures extends AddFigures {
  /** Completed jobs. */
  readonly perSecond: number;
  /** From the beginning of an add until a processor has its job. */
  readonly startP50Ms: number;
  /** CPU time of the web process, the workers and the server per completed job. Undefined without /proc. */
  readonly cpuMicros: number | undefined;
  /** The calls of `job_step` per completed job. Only mmmq on PostgreSQL makes them. */
  readonly stepsPerJob: number | undefined;
  /** Per completed job. Undefined without PostgreSQL. */
  readonly walBytes: number | undefined;
  readonly period: Period;
}

export interface Adding {
  /** If set, each add has a transaction of its own in this database. */
  readonly transactionUrl?: string | undefined;
  /** By default {@link ADD_LOOPS} and {@link ADD_PAUSE_MS}. */
  readonly loops?: { readonly count: number; readonly pauseMs: number } | undefined;
}

export interface FleetInput {
  readonly system: JobSystem;
  /** Whether the last completed jobs are kept and some delayed jobs wait, as in the tutorial's application. */
  readonly keepsJobs: boolean;
}

/** One program serves as the web process and as a worker. */
export interface FleetCalls {
  readonly work: () => Promise<void>;
  /** Blocks the event loop, without using the CPU. */
  readonly block: (ms: number) => void;
  readonly completedIn: (period: Period) => number;
  readonly stepsIn: (period: Period) => number;
  /** Adds each job when this process's worker has completed the one before. */
  readonly runOneAtATime: (count: number) => Promise<void>;
  /** The jobs that this worker's processor has received since the last call. */
  readonly takeStarts: () => readonly Start[];
  readonly setResting: (isResting: boolean) => void;
  readonly addOne: () => Promise<string>;
  readonly addDelayed: (count: number) => Promise<void>;
  readonly startAdding: (adding: Adding) => void;
  /** Waits for the adds in flight. */
  readonly stopAdding: () => Promise<void>;
  /** The latencies are those of all adds that were in flight during the period. */
  readonly addsIn: (period: Period) => AddFigures;
  /** Returns the adds so far, and forgets them. */
  readonly takeAdds: () => readonly Add[];
}

type FleetProcess = CalledProgram<FleetCalls>;

export interface Fleet extends FleetInput {
  /** Undefined for a directory, which has no server. */
  readonly serverPid: number | undefined;
  readonly workerCount: number;
  readonly hasBlockedWorker: boolean;
  readonly isInTransaction: boolean;
}

export function startFleetProcess(bench: Workbench, system: JobSystem, keepsJobs = false): Promise<FleetProcess> {
  const input: FleetInput = { system, keepsJobs };
  return CalledProgram.start(bench, join(import.meta.dirname, 'fleet.program.js'), input);
}

/** A web process and its workers. Between its rounds it has no work, so another fleet can be measured. */
export class RunningFleet {
  private constructor(
    private readonly times: FleetTimes,
    private readonly fleet: Fleet,
    private readonly web: FleetProcess,
    private readonly workers: readonly [FleetProcess, ...FleetProcess[]],
  ) {}

  /** Starts the processes on an empty store, and warms them up. */
  static async start(bench: Workbench, fleet: Fleet): Promise<RunningFleet> {
    const start = (): Promise<FleetProcess> => startFleetProcess(bench, fleet.system, fleet.keepsJobs);
    // The first process creates the schema, or becomes the directory's owner. That owner serves the others only from
    // its thread, and they start by waiting for their queue. So the move to the thread ends before the warm-up.
    const first = await start();
    const [web, ...others] = await Promise.all([start(), ...Array.from({ length: fleet.workerCount - 1 }, start)]);
    await Promise.all([first, ...others].map((worker) => worker.call('work')));
    // A web process of events starts its application at its first publish.
    await web.call('addOne');
    if (fleet.keepsJobs) await web.call('addDelayed', DELAYED_JOBS);
    const running = new RunningFleet(bench.scale.fleet, fleet, web, [first, ...others]);
    // One long round would leave a backlog that slows some systems.
    const warmAtMs = machineMs() + bench.scale.fleet.warmUpMs;
    while (machineMs() < warmAtMs) await running.round();
    return running;
  }

  /** @throws {Error} if a job was lost */
  async round(): Promise<FleetFigures> {
    const { web, workers, fleet } = this;
    const url = databaseUrlOf(fleet.system);
    const walBytesSoFar = async (): Promise<number> => (url === undefined ? 0 : walBytesOf(url));
    await this.setResting(false);
    await web.call('startAdding', { transactionUrl: fleet.isInTransaction ? url : undefined });
    await setTimeout(this.times.leadInMs);

    const walBefore = await walBytesSoFar();
    const cpuBefore = totalCpuMs(this.members, fleet.serverPid);
    const startMs = machineMs();
    const blocked = fleet.hasBlockedWorker && workers[0].call('block', this.times.blockMs);
    await Promise.all([setTimeout(this.times.measureMs), blocked]);
    const cpuMs = cpuMsBetween(cpuBefore, totalCpuMs(this.members, fleet.serverPid));
    const period = { startMs, endMs: machineMs() };
    const walBytes = (await walBytesSoFar()) - walBefore;

    await web.call('stopAdding');
    const addFigures = await web.call('addsIn', period);
    const adds = await web.call('takeAdds');
    const starts = await this.untilStarted(adds);
    await this.setResting(true);

    const completed = sum(await Promise.all(workers.map((worker) => worker.call('completedIn', period))));
    const steps = sum(await Promise.all(this.members.map((member) => member.call('stepsIn', period))));
    const measured = adds.filter((add) => add.endMs >= period.startMs && add.startMs < period.endMs);
    return {
      ...addFigures,
      perSecond: (completed / (period.endMs - period.startMs)) * 1_000,
      startP50Ms: median(measured.map((add) => (starts.get(add.id) as number) - add.startMs)),
      cpuMicros: cpuMs === undefined ? undefined : (cpuMs * 1_000) / completed,
      stepsPerJob: steps === 0 ? undefined : steps / completed,
      walBytes: url === undefined ? undefined : walBytes / completed,
      period,
    };
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => member.stop()));
  }

  private get members(): FleetProcess[] {
    return [this.web, ...this.workers];
  }

  private async setResting(isResting: boolean): Promise<void> {
    await Promise.all(this.workers.map((worker) => worker.call('setResting', isResting)));
  }

  /** Waits until every acknowledged job has reached a processor. @returns the times of that, by id */
  private async untilStarted(adds: readonly Add[]): Promise<Map<string, number>> {
    if (new Set(adds.map(({ id }) => id)).size < adds.length) throw new Error('two adds returned the same id');
    const starts = new Map<string, number>();
    for (let progressAtMs = machineMs(); ; await setTimeout(POLL_MS)) {
      const started = (await Promise.all(this.workers.map((worker) => worker.call('takeStarts')))).flat();
      for (const [id, ms] of started) starts.set(id, ms);
      const missing = adds.filter(({ id }) => !starts.has(id));
      if (missing.length === 0) return starts;
      if (started.length > 0) progressAtMs = machineMs();
      if (machineMs() - progressAtMs > PROGRESS_MS)
        throw new Error(`${missing.length} of ${adds.length} added jobs did not run, such as ${missing[0]?.id}`);
    }
  }
}

function databaseUrlOf(system: JobSystem): string | undefined {
  if ('url' in system) return system.url;
  return system.kind === 'mmmq' && 'postgres' in system.options ? system.options.postgres?.url : undefined;
}

function totalCpuMs(members: readonly FleetProcess[], serverPid: number | undefined): number | undefined {
  const times = [serverPid === undefined ? 0 : cpuMsOfTree(serverPid), ...members.map(({ pid }) => cpuMsOf(pid))];
  return times.every((ms) => ms !== undefined) ? sum(times) : undefined;
}
