import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { once } from 'node:events';
import { performance } from 'node:perf_hooks';
import type { Readable } from 'node:stream';
import { conditionsEnv } from './conditions.js';

/** Every server prints this when it is ready. */
const READY = /ready on (http:\S+)/;

export interface ServerOptions {
  /** The value that `programInput` returns in the server. */
  readonly input?: unknown;
  readonly cwd?: string;
  /** Its whole environment, apart from PATH and the conditions of the run. */
  readonly env?: Readonly<Record<string, string>>;
}

/** A server in a child process. It shares the benchmark's stderr. */
export class ServerProcess {
  private constructor(
    private readonly child: ChildProcessByStdio<null, Readable, null>,
    readonly url: string,
    /** What the server printed until it was ready. */
    readonly startOutput: string,
    /** Time from spawning the process to its ready line. */
    readonly startMs: number,
  ) {}

  /** @throws {Error} if the server exits before it is ready */
  static async start(script: string, { input, cwd, env }: ServerOptions = {}): Promise<ServerProcess> {
    const startedAtMs = performance.now();
    const child = spawn(process.execPath, input === undefined ? [script] : [script, JSON.stringify(input)], {
      cwd,
      env: { PATH: process.env['PATH'] ?? '', ...conditionsEnv(), ...env },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const { url, output } = await untilReady(child, script);
    return new ServerProcess(child, url, output, performance.now() - startedAtMs);
  }

  get pid(): number {
    return this.child.pid ?? 0;
  }

  /** Sends the signal and waits for the process to exit. Idempotent. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    if (this.child.exitCode !== null || this.child.signalCode !== null) return;
    const ended = once(this.child, 'exit');
    this.child.kill(signal);
    await ended;
  }
}

function untilReady(
  child: ChildProcessByStdio<null, Readable, null>,
  script: string,
): Promise<{ url: string; output: string }> {
  return new Promise((resolve, reject) => {
    let output = '';
    const onText = (text: string): void => {
      output += text;
      const url = READY.exec(output)?.[1];
      if (url === undefined) return;
      child.off('exit', onExit);
      // Keep draining stdout: a full pipe would block the server.
      child.stdout.off('data', onText).resume();
      resolve({ url, output });
    };
    const onExit = (): void => reject(new Error(`${script} exited before it was ready: ${output}`));
    child.stdout.setEncoding('utf8').on('data', onText);
    child.once('exit', onExit).once('error', reject);
  });
}
