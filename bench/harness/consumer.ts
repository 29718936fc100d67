import { setTimeout } from 'node:timers/promises';
import { CalledProgram } from './called-program.js';
import { contenderIn, withResult, type Contender, type LoadCalls } from './contender.js';
import { programPath } from './program.js';
import type { ServerProcess } from './server-process.js';
import type { Workbench } from './workbench.js';

/** How many messages have come, by a clock of the consumer that stands still while it holds its answers back. */
export interface Arrivals {
  readonly count: number;
  readonly atMs: number;
}

/** What came to the consumer in a round. */
export interface Delivery {
  readonly perSecond: number;
  /** CPU time of the sender per delivery. */
  readonly cpuMicros: number | undefined;
  /** How much of one core the consumer used, 0 to 1. */
  readonly consumerCpuShare: number | undefined;
}

export interface ConsumerOptions {
  /** How long it takes with a request; no time where it is left out. */
  readonly answersAfterMs?: number;
  /** So many send to it at once; 1 where it is left out. */
  readonly dispatchers?: number;
}

export interface ConsumerCalls extends LoadCalls {
  readonly url: () => string;
  readonly arrivals: () => Arrivals;
  readonly hold: () => void;
  readonly resume: () => void;
  /** Whose CPU time is counted in its slices. */
  readonly watch: (brokerPid: number) => void;
}

/** Often enough, and too seldom to disturb. */
const POLL_EVERY_MS = 10;

/** A consumer that takes every message, in a process of its own. A dispatcher works by itself, and is paused by a consumer that does not answer. */
export class Consumer {
  private constructor(
    private readonly program: CalledProgram<ConsumerCalls>,
    readonly url: string,
  ) {}

  static async start(bench: Workbench, options: ConsumerOptions = {}): Promise<Consumer> {
    const program = await CalledProgram.start<ConsumerCalls>(bench, programPath('harness', 'consumer'), options);
    return new Consumer(program, await program.call('url'));
  }

  arrivals(): Promise<Arrivals> {
    return this.program.call('arrivals');
  }

  /** Waits until more than that have come. */
  async hasMoreThan({ count }: Arrivals): Promise<void> {
    while ((await this.arrivals()).count <= count) await setTimeout(POLL_EVERY_MS);
  }

  /** Holds its answers back from now on. */
  hold(): Promise<void> {
    return this.program.call('hold');
  }

  /** Answers while something is done, and holds its answers back behind it. */
  async answeringDuring(action: () => Promise<void>): Promise<void> {
    await this.program.call('resume');
    await action();
    await this.hold();
  }

  /** The deliveries of a broker as a contender: this answers and counts in its slices, and holds its answers back behind each. */
  async deliveriesOf(broker: ServerProcess): Promise<Contender<Delivery>> {
    await this.program.call('watch', broker.pid);
    return withResult(contenderIn(this.program), ({ perSecond, cpuMicros, generatorCpuShare }) => ({
      perSecond,
      cpuMicros,
      consumerCpuShare: generatorCpuShare,
    }));
  }
}

/** Messages per second between two looks. */
export function arrivalsPerSecond(before: Arrivals, after: Arrivals): number {
  return ((after.count - before.count) / (after.atMs - before.atMs)) * 1_000;
}
