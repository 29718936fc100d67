import { execFile } from 'node:child_process';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { conditionsEnv } from './conditions.js';

/** A run or call that takes longer than this is considered hung. */
export const PROGRAM_TIMEOUT_MS = 120_000;

const run = promisify(execFile);

/** Returns the path of a benchmark program, for example `programPath('baselines', 'append-loop')`. */
export function programPath(folder: 'harness' | 'baselines', name: string): string {
  return join(import.meta.dirname, '..', folder, `${name}.program.js`);
}

/**
 * Runs a program in a child process until it exits. The input and the result are passed as JSON.
 * @throws {Error} with the program's stderr, if it fails or times out
 */
export async function runProgram<Result>(script: string, input: unknown): Promise<Result> {
  const running = run(process.execPath, [script, JSON.stringify(input)], {
    timeout: PROGRAM_TIMEOUT_MS,
    env: { ...process.env, ...conditionsEnv() },
  });
  // Kill the program if the benchmark exits first.
  const stop = (): void => void running.child.kill('SIGKILL');
  process.once('exit', stop);
  try {
    const { stdout } = await running;
    return JSON.parse(stdout) as Result;
  } catch (error) {
    const { stderr, signal } = error as { readonly stderr?: string; readonly signal?: string };
    throw new Error(`${basename(script)} failed${signal ? ` (${signal})` : ''}: ${stderr}`, { cause: error });
  } finally {
    process.off('exit', stop);
  }
}

/** Called in the program: returns its input. */
export function programInput<Input>(): Input {
  return JSON.parse(process.argv[2] ?? 'null') as Input;
}

/** Called in the program: prints the result and exits, even if connections are open. */
export function endWithResult(result: unknown): void {
  process.stdout.write(JSON.stringify(result), () => process.exit());
}
