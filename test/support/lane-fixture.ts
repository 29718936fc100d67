import { afterEach, beforeAll, beforeEach } from '@jest/globals';
import { Logger } from '@nestjs/common';
import type { Directives } from '../../src/broker/dispatcher/directives.js';
import { ManualClock } from './manual-clock.js';
import { MemoryEngine } from './memory-engine.js';
import { REPLIES, ScriptedDispatcher, type Script, type ScriptedOptions } from './scripted-dispatcher.js';

/** A consumer that is busy for one key and acknowledges the others. */
export function failing(bad: string): Script {
  return ({ key }) => (key === bad ? REPLIES.busy : REPLIES.ack);
}

/** Gives each test a new memory engine, and stops the dispatcher that the test starts on it. */
export class LaneFixture {
  engine = new MemoryEngine();
  /** Every dispatcher of a test has it, so time continues across restarts. */
  clock = new ManualClock();
  private running: ScriptedDispatcher | undefined;

  constructor() {
    beforeAll(() => Logger.overrideLogger(false));
    beforeEach(() => {
      this.engine = new MemoryEngine();
      this.clock = new ManualClock();
    });
    afterEach(() => this.running?.kill());
  }

  /** The log of the topic `t`. */
  get log() {
    return this.engine.logs.get('t')!;
  }

  /** Starts a dispatcher, by default with `order: key`, and does not wait for it to settle. */
  async launch(options: ScriptedOptions = {}, script?: Script, directives?: Directives): Promise<ScriptedDispatcher> {
    await this.engine.open();
    this.running = new ScriptedDispatcher(this.engine, { order: 'key', ...options }, script, this.clock);
    if (directives !== undefined) this.running.run.follow(directives);
    return this.running;
  }

  async start(options?: ScriptedOptions, script?: Script, directives?: Directives): Promise<ScriptedDispatcher> {
    const scripted = await this.launch(options, script, directives);
    await scripted.settle();
    return scripted;
  }

  /** Stops the dispatcher, and replaces the engine with one that has the same stored data. */
  async stop(): Promise<void> {
    await this.running?.stop();
    this.engine = this.engine.restarted();
  }

  async restart(options?: ScriptedOptions, script?: Script): Promise<ScriptedDispatcher> {
    await this.stop();
    return await this.start(options, script);
  }

  /** Like {@link restart}, but nothing that the old dispatcher still does is stored. */
  async crash(options?: ScriptedOptions, script?: Script): Promise<ScriptedDispatcher> {
    const old = this.running!;
    this.engine = this.engine.restarted();
    await old.kill();
    return await this.start(options, script);
  }

  async follow(directives: Directives): Promise<void> {
    this.running?.run.follow(directives);
    await this.running?.settle();
  }

  breakReadsOf(broken: number): void {
    this.engine.faults.read = (_topic, offset) => (offset === broken ? Promise.reject(new Error('EIO')) : undefined);
  }
}
