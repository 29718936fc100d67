import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { basename } from 'node:path';
import { conditionsEnv } from './conditions.js';
import { PROGRAM_TIMEOUT_MS } from './program.js';
import type { Stoppable, Workbench } from './workbench.js';

/** The functions that a program exposes. Arguments and results are sent as JSON. */
type Functions<Calls> = { readonly [Name in keyof Calls]: (...args: never[]) => unknown };

interface Call {
  readonly name: string;
  readonly args: readonly unknown[];
}

/** The response to a call. The program sends an unsolicited one first, to signal that it is ready. */
interface CallResponse {
  readonly result?: unknown;
}

/** A child process that serves calls, one at a time. It ends with its workbench or with this process. */
export class CalledProgram<Calls extends Functions<Calls>> implements Stoppable {
  private readonly child: ChildProcess;
  /** Rejects when the program exits for any reason. */
  private readonly ended: Promise<never>;
  private stderr = '';

  private constructor(
    private readonly script: string,
    input: unknown,
  ) {
    this.child = fork(script, [JSON.stringify(input ?? null)], {
      env: { ...process.env, ...conditionsEnv() },
      execArgv: [],
      stdio: ['ignore', 'inherit', 'pipe', 'ipc'],
    });
    this.child.stderr?.setEncoding('utf8').on('data', (text: string) => (this.stderr += text));
    this.ended = new Promise((_, reject) => {
      this.child.on('error', reject);
      this.child.once('close', (code, signal) => reject(this.failure(`failed (${signal ?? `exit code ${code}`})`)));
    });
    // No call is pending when a program is stopped, so the rejection would be unhandled.
    this.ended.catch(() => {});
  }

  /**
   * Starts the program and waits until it is ready.
   * @param input the value that `programInput` returns in the program
   * @throws {Error} in the same cases as {@link call}
   */
  static async start<Calls extends Functions<Calls>>(
    bench: Workbench,
    script: string,
    input?: unknown,
  ): Promise<CalledProgram<Calls>> {
    const program = bench.adopt(() => new CalledProgram<Calls>(script, input));
    await program.responseTo('startup');
    return program;
  }

  get pid(): number {
    return this.child.pid ?? 0;
  }

  /** @throws {Error} with the program's stderr, if it fails or times out */
  call<Name extends keyof Calls & string>(
    name: Name,
    ...args: Parameters<Calls[Name]>
  ): Promise<Awaited<ReturnType<Calls[Name]>>> {
    // Sending fails only if the program has exited, and `ended` reports that in more detail.
    this.child.send({ name, args } satisfies Call, () => {});
    return this.responseTo(name) as Promise<Awaited<ReturnType<Calls[Name]>>>;
  }

  async stop(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.ended.catch(() => {});
  }

  private async responseTo(what: string): Promise<unknown> {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<never>((_, reject) => {
      timer = setTimeout(
        () => reject(this.failure(`timed out in ${what} (no response for ${PROGRAM_TIMEOUT_MS} ms)`)),
        PROGRAM_TIMEOUT_MS,
      );
    });
    try {
      const [{ result }] = (await Promise.race([once(this.child, 'message'), this.ended, late])) as [CallResponse];
      return result;
    } finally {
      clearTimeout(timer);
    }
  }

  private failure(what: string): Error {
    return new Error(`${basename(this.script)} ${what} with ${this.child.spawnargs.at(-1)}: ${this.stderr}`);
  }
}

/** Called in the program: signals readiness and serves calls. A call that fails ends the program. */
export function serveCalls<Calls extends Functions<Calls>>(calls: Calls): void {
  const respond = async ({ name, args }: Call): Promise<void> => {
    const result = await calls[name as keyof Calls](...(args as never[]));
    process.send?.({ result } satisfies CallResponse);
  };
  // The parent process has exited.
  process.once('disconnect', () => process.exit(1));
  process.on('message', (call) => void respond(call as Call));
  process.send?.({} satisfies CallResponse);
}
