import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll } from '@jest/globals';
import { until } from '../../support/until.js';
import { userEnvironment } from './programs.js';

export interface Server {
  /** Its stdout and stderr so far. */
  readonly output: () => string;
  readonly exitCode: Promise<number | null>;
  /** @throws {Error} with its output, if it exits or the wait times out before the condition holds */
  ready(condition: () => boolean | Promise<boolean>): Promise<void>;
}

/** Starts programs other than Node, and kills them with their children at the end. Call at the top of a spec. */
export function servers(): (command: readonly string[]) => Server {
  const stops: (() => Promise<unknown>)[] = [];
  afterAll(() => Promise.all(stops.map((stop) => stop())));
  return ([program = '', ...words]) => {
    const child = spawn(program, words, { env: userEnvironment(), stdio: ['ignore', 'pipe', 'pipe'], detached: true });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
    const exitCode = once(child, 'exit').then(([code]) => code);
    const isRunning = () => child.exitCode === null && child.signalCode === null;
    stops.push(() => {
      if (isRunning()) process.kill(-child.pid, 'SIGKILL');
      return exitCode;
    });
    return {
      output: () => output,
      exitCode,
      async ready(condition) {
        const isInTime = await until(() => !isRunning() || condition()).then(
          () => true,
          () => false,
        );
        if (!isInTime || !isRunning()) throw new Error(`${program} did not become ready: ${output.slice(-4000)}`);
      },
    };
  };
}
