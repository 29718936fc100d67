import { CalledProgram } from './called-program.js';
import { contenderIn, type Contender, type LoadCalls } from './contender.js';
import { programPath } from './program.js';
import type { ServerProcess } from './server-process.js';
import type { Workbench } from './workbench.js';

export interface LiveConsumerCalls extends LoadCalls {
  readonly url: () => string;
  readonly publishTo: (brokerUrl: string, topic: string) => void;
}

/** A consumer that is at the end of its topic, in a process of its own, which also publishes what it takes. */
export class LiveConsumer {
  private constructor(
    private readonly program: CalledProgram<LiveConsumerCalls>,
    readonly url: string,
  ) {}

  static async start(bench: Workbench): Promise<LiveConsumer> {
    const program = await CalledProgram.start<LiveConsumerCalls>(bench, programPath('harness', 'live-consumer'));
    return new LiveConsumer(program, await program.call('url'));
  }

  /** Publishes one message after the other, each when the one before it has come. The times are those from publish to delivery. */
  async roundTripsThrough(broker: ServerProcess, topic: string): Promise<Contender> {
    await this.program.call('publishTo', broker.url, topic);
    return contenderIn(this.program);
  }
}
