import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { conditionsEnv } from '../../harness/conditions.js';
import type { Stoppable, Workbench } from '../../harness/workbench.js';

/** A server that is not ready after this time is considered hung. */
const START_TIMEOUT_MS = 90_000;
/** A server that has not exited after this time is killed. Its data is still removed. */
const STOP_TIMEOUT_MS = 15_000;
/** How much of a server's output is kept, and how much is shown if it fails. */
const OUTPUT_CHARACTERS = 200_000;
const SHOWN_CHARACTERS = 4_000;

export interface PeerProgram {
  readonly command: string;
  readonly args: readonly string[];
  readonly cwd: string;
  /** Its whole environment, apart from PATH and the conditions of the run. */
  readonly env?: Readonly<Record<string, string>>;
  /** The user to run as. Default: the benchmark's user. */
  readonly user?: { readonly uid: number; readonly gid: number };
  /** Default: SIGTERM. */
  readonly stopSignal?: NodeJS.Signals;
  /** Matches the output that signals readiness. If omitted, the server is ready immediately. */
  readonly ready?: RegExp;
}

/** A third-party server in a child process. It is private to the benchmark and ends with it. */
export class PeerProcess implements Stoppable {
  private output = '';

  private constructor(
    private readonly child: ChildProcess,
    private readonly stopSignal: NodeJS.Signals,
  ) {
    const add = (text: string): void => void (this.output = (this.output + text).slice(-OUTPUT_CHARACTERS));
    child.stdout?.setEncoding('utf8').on('data', add);
    child.stderr?.setEncoding('utf8').on('data', add);
  }

  /** @throws {Error} with the tail of its output, if it exits before it is ready or startup times out */
  static async start(bench: Workbench, program: PeerProgram): Promise<PeerProcess> {
    const { command, args, cwd, env, user, stopSignal = 'SIGTERM', ready } = program;
    const process = bench.adopt(() => {
      const child = spawn(command, args, {
        cwd,
        env: environmentWith(env),
        stdio: ['ignore', 'pipe', 'pipe'],
        ...user,
      });
      return new PeerProcess(child, stopSignal);
    });
    await process.printed(ready, command);
    return process;
  }

  get pid(): number {
    return this.child.pid ?? 0;
  }

  /** Returns the pattern's first group in the output so far, or `unknown`. */
  found(pattern: RegExp): string {
    return pattern.exec(this.output)?.[1] ?? 'unknown';
  }

  async stop(): Promise<void> {
    if (this.hasEnded) return;
    const ended = once(this.child, 'exit');
    this.child.kill(this.stopSignal);
    const ending = new AbortController();
    await Promise.race([ended, setTimeout(STOP_TIMEOUT_MS, undefined, { signal: ending.signal })]);
    ending.abort();
    if (this.hasEnded) return;
    this.child.kill('SIGKILL');
    await ended;
  }

  private get hasEnded(): boolean {
    return this.child.pid === undefined || this.child.exitCode !== null || this.child.signalCode !== null;
  }

  private printed(ready: RegExp | undefined, command: string): Promise<void> {
    return new Promise((resolve, reject) => {
      const fail = (what: string): void =>
        reject(new Error(`${command} ${what}: ${this.output.slice(-SHOWN_CHARACTERS)}`));
      const timer = globalThis.setTimeout(() => fail(`was not ready after ${START_TIMEOUT_MS} ms`), START_TIMEOUT_MS);
      const isReady = (): void => {
        if (!(ready?.test(this.output) ?? true)) return;
        clearTimeout(timer);
        resolve();
      };
      this.child.once('error', reject).once('close', () => {
        clearTimeout(timer);
        fail('exited before it was ready');
      });
      this.child.stdout?.on('data', isReady);
      this.child.stderr?.on('data', isReady);
      this.child.once('spawn', isReady);
    });
  }
}

function environmentWith(env: Readonly<Record<string, string>> = {}): NodeJS.ProcessEnv {
  return { PATH: process.env['PATH'], ...conditionsEnv(), ...env };
}
