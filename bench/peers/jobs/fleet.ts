import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { CalledProgram } from '../../harness/called-program.js';
import { cpuMsBetween, cpuMsOf } from '../../harness/process-usage.js';
import { sum } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import { cpuMsOfTree } from '../generator/process-tree.js';
import { walBytesOf } from './database-work.js';
import { type JobSystem, machineMs } from './member.js';

export const WORKER_CONCURRENCY = 10;
export const JOB_MS = 20;
export const ADD_LOOPS = 16;
/** From the end of a loop's add to the start of its next one. */
export const ADD_PAUSE_MS = 5;

/** Workers that start nothing for this long have stopped. */
const PROGRESS_MS = 2_000;

/** A span of time, by {@link machineMs}. */
export interface Period {
  readonly startMs: number;
  readonly endMs: number;
}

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

/** One program serves as the web process and as a worker. */
export interface FleetCalls {
  readonly work: () => Promise<void>;
  /** Blocks the event loop, without using the CPU. */
  readonly block: (ms: number) => void;
  readonly completedIn: (period: Period) => number;
  readonly stepsIn: (period: Period) => number;
  /** Adds each job when this process's worker has completed the one before. */
  readonly runOneAtATime: (count: number) => Promise<void>;
  /** The jobs that this worker's processor has received. */
  readonly startedIds: () => readonly string[];
  readonly addOne: () => Promise<string>;
  readonly startAdding: (adding: Adding) => void;
  /** Waits for the adds in flight. */
  readonly stopAdding: () => Promise<void>;
  /** The latencies are those of all adds that were in flight during the period. */
  readonly addsIn: (period: Period) => AddFigures;
  readonly addedIds: () => readonly string[];
  readonly unfinishedIds: () => Promise<readonly string[]>;
}

type FleetProcess = CalledProgram<FleetCalls>;

export interface Fleet {
  readonly system: JobSystem;
  /** Undefined for a directory, which has no server. */
  readonly serverPid: number | undefined;
  readonly workerCount: number;
  readonly hasBlockedWorker: boolean;
  readonly isInTransaction: boolean;
}

interface Round {
  readonly period: Period;
  readonly cpuMs: number | undefined;
  readonly walBytes: number;
}

export function startFleetProcess(bench: Workbench, system: JobSystem): Promise<FleetProcess> {
  return CalledProgram.start(bench, join(import.meta.dirname, 'fleet.program.js'), system);
}

/**
 * Starts a web process and its workers on an empty store, measures them, and stops them.
 * @returns the figures of each round. The rounds follow each other, because a fleet is slow to start and to warm up.
 * @throws {Error} if a job was lost
 */
export async function measureFleet(bench: Workbench, fleet: Fleet): Promise<FleetFigures[]> {
  const { warmUpMs, measureMs, blockMs } = bench.scale.fleet;
  const start = (): Promise<FleetProcess> => startFleetProcess(bench, fleet.system);
  const url = databaseUrlOf(fleet.system);
  const walBytesSoFar = async (): Promise<number> => (url === undefined ? 0 : walBytesOf(url));
  // The first process creates the schema, or becomes the directory's owner. That owner serves the others only from its
  // thread, and they start by waiting for their queue. So the move to the thread ends before the warm-up.
  const first = await start();
  const [web, ...others] = await Promise.all([start(), ...Array.from({ length: fleet.workerCount - 1 }, start)]);
  const workers = [first, ...others];
  await Promise.all(workers.map((worker) => worker.call('work')));
  // A web process of events starts its application at its first publish.
  await web.call('addOne');
  await web.call('startAdding', { transactionUrl: fleet.isInTransaction ? url : undefined });
  await setTimeout(warmUpMs);

  const rounds: Round[] = [];
  while (rounds.length < bench.scale.rounds) {
    const walBefore = await walBytesSoFar();
    const cpuBefore = totalCpuMs([web, ...workers], fleet.serverPid);
    const startMs = machineMs();
    await Promise.all([setTimeout(measureMs), fleet.hasBlockedWorker && first.call('block', blockMs)]);
    const cpuMs = cpuMsBetween(cpuBefore, totalCpuMs([web, ...workers], fleet.serverPid));
    const period = { startMs, endMs: machineMs() };
    rounds.push({ period, cpuMs, walBytes: (await walBytesSoFar()) - walBefore });
  }
  await web.call('stopAdding');
  await checkNoneLost(web, workers);

  const figures: FleetFigures[] = [];
  for (const { period, cpuMs, walBytes } of rounds) {
    const completed = sum(await Promise.all(workers.map((worker) => worker.call('completedIn', period))));
    const steps = sum(await Promise.all([web, ...workers].map((member) => member.call('stepsIn', period))));
    figures.push({
      ...(await web.call('addsIn', period)),
      perSecond: (completed / (period.endMs - period.startMs)) * 1_000,
      cpuMicros: cpuMs === undefined ? undefined : (cpuMs * 1_000) / completed,
      stepsPerJob: steps === 0 ? undefined : steps / completed,
      walBytes: url === undefined ? undefined : walBytes / completed,
      period,
    });
  }
  await Promise.all([web, ...workers].map((member) => member.stop()));
  return figures;
}

/**
 * Every acknowledged job must have reached a processor or still be stored. Running the whole backlog would take longer
 * than the measurement. The workers keep running, so the store is read before they are asked.
 */
async function checkNoneLost(web: FleetProcess, workers: readonly FleetProcess[]): Promise<void> {
  const added = await web.call('addedIds');
  for (let lostBefore = Infinity; ; await setTimeout(PROGRESS_MS)) {
    const unfinished = await web.call('unfinishedIds');
    const started = await Promise.all(workers.map((worker) => worker.call('startedIds')));
    const found = new Set([unfinished, ...started].flat());
    // Deleting also catches two adds that returned the same id.
    const lost = added.filter((id) => !found.delete(id));
    if (lost.length === 0) return;
    if (lost.length >= lostBefore)
      throw new Error(`${lost.length} of ${added.length} added jobs neither ran nor are stored, such as ${lost[0]}`);
    lostBefore = lost.length;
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
