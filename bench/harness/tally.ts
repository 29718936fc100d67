import { createHistogram, performance } from 'node:perf_hooks';
import type { Measurement } from './measurement.js';
import { cpuMsBetween } from './process-usage.js';

/** A time for which one subject is under load, and no other. */
export interface Slice {
  /** Not counted: the load gets to its steady state. */
  readonly leadInMs: number;
  readonly countedMs: number;
}

export interface TallyOptions {
  /** So many operations are under way at once. The first so many of a slice began together on an idle server, and are lead-in however long they take. */
  readonly underWay: number;
  /** The CPU time that the measured server has had, in milliseconds. Where it is left out, this process is the measured one. */
  readonly serverCpuMs?: () => number | undefined;
  /** Another clock in tests. */
  readonly nowMs?: () => number;
}

/** What has been done and used so far, counted or not. */
interface Usage {
  readonly operations: number;
  readonly underLoadMs: number;
  readonly ownCpuMs: number;
  readonly serverCpuMs: number | undefined;
}

/**
 * Adds up what one subject does in its slices. A slice goes from its lead-in to counting to the drain of what is still under way.
 *
 * Counting begins with the end of an operation, the first behind the lead-in, and stops with the end of one, the first behind the counted time. Answers come in
 * bursts, a pass or a batch at a time, and in every slice at about the same moments: a fixed window would always cut the same part off a burst.
 *
 * The CPU time is that from the first counted operation to the last, with the lead-ins, drains and pauses between them, divided by all operations in that time:
 * the system tells it in steps of 10 ms, and what a server puts off until its pause is its work too.
 */
export class Tally {
  private readonly histogram = createHistogram();
  private readonly nowMs: () => number;
  private counted = { operations: 0, ms: 0 };
  private first: Usage | undefined;
  private last: Usage | undefined;
  private operations = 0;
  /** Of the slices that have ended. */
  private underLoadMs = 0;

  private phase: 'lead-in' | 'counting' | 'drain' = 'drain';
  private slice: Slice = { leadInMs: 0, countedMs: 0 };
  private beganAtMs = 0;
  private countingSinceMs = 0;
  private leadInOperations = 0;

  constructor(private readonly options: TallyOptions) {
    this.nowMs = options.nowMs ?? (() => performance.now());
  }

  /** Whether the slice wants further operations. */
  get isRunning(): boolean {
    return this.phase !== 'drain';
  }

  /** @param load begins operations as long as this {@link isRunning}, records each, and resolves when none is under way any more */
  async during(slice: Slice, load: () => Promise<unknown>): Promise<void> {
    this.slice = slice;
    this.phase = 'lead-in';
    this.leadInOperations = 0;
    this.beganAtMs = this.nowMs();
    await load();
    this.underLoadMs += this.nowMs() - this.beganAtMs;
  }

  /** An operation that took so long has ended, or several at once. */
  record(tookMs: number, operations = 1): void {
    this.operations += operations;
    if (this.phase === 'lead-in') {
      this.leadIn(operations);
      return;
    }
    // Also in the drain: the first answer behind a stall may end the counted time, and all the others have waited as long.
    this.histogram.record(Math.max(1, Math.round(tookMs * 1e6)));
    if (this.phase === 'counting') this.count(operations);
  }

  /** Forgets the slices so far: they were a warm-up. */
  reset(): void {
    this.histogram.reset();
    this.counted = { operations: 0, ms: 0 };
    this.first = undefined;
    this.last = undefined;
  }

  /** @throws {Error} before a slice has ended */
  measurement(): Measurement {
    const { first, last, counted, histogram } = this;
    if (first === undefined || last === undefined) throw new Error('nothing was counted');
    const ownCpuMs = last.ownCpuMs - first.ownCpuMs;
    const hasServer = this.options.serverCpuMs !== undefined;
    const cpuMs = hasServer ? cpuMsBetween(first.serverCpuMs, last.serverCpuMs) : ownCpuMs;
    return {
      perSecond: (counted.operations / counted.ms) * 1_000,
      p50Ms: histogram.percentile(50) / 1e6,
      p99Ms: histogram.percentile(99) / 1e6,
      cpuMicros: cpuMs === undefined ? undefined : (cpuMs * 1_000) / (last.operations - first.operations),
      ...(hasServer ? { generatorCpuShare: ownCpuMs / (last.underLoadMs - first.underLoadMs) } : {}),
    };
  }

  private leadIn(operations: number): void {
    const nowMs = this.nowMs();
    this.leadInOperations += operations;
    if (nowMs - this.beganAtMs < this.slice.leadInMs || this.leadInOperations <= this.options.underWay) return;
    this.phase = 'counting';
    this.first ??= this.usageAt(nowMs);
    // Behind that: to ask for the CPU time of a server of many processes takes a while.
    this.countingSinceMs = this.nowMs();
  }

  private count(operations: number): void {
    const nowMs = this.nowMs();
    this.counted.operations += operations;
    if (nowMs - this.countingSinceMs < this.slice.countedMs) return;
    this.phase = 'drain';
    this.counted.ms += nowMs - this.countingSinceMs;
    this.last = this.usageAt(nowMs);
  }

  private usageAt(nowMs: number): Usage {
    const { user, system } = process.cpuUsage();
    return {
      operations: this.operations,
      underLoadMs: this.underLoadMs + nowMs - this.beganAtMs,
      ownCpuMs: (user + system) / 1_000,
      serverCpuMs: this.options.serverCpuMs?.(),
    };
  }
}
