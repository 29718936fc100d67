import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';

/** With an empty cache and a busy machine, an installation takes over a minute. */
const TIMEOUT_MS = 300_000;

export interface RunOptions {
  readonly cwd?: string;
  /** Added to the environment of this process. `undefined` removes a variable. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly timeoutMs?: number;
}

/**
 * Finds a program on the PATH.
 * @param source where to get it, such as `Debian's package buildah`
 * @throws {Error} with what to install
 */
export function findProgram(name: string, source: string): string {
  const found = (process.env['PATH'] ?? '')
    .split(delimiter)
    .map((dir) => join(dir, name))
    .find((path) => existsSync(path));
  if (found === undefined) throw new Error(`${name} is not on the PATH: install ${source}`);
  return found;
}

/** The environment of a user's terminal: without the variables that `npm run` and Jest have set for this repository. */
export function userEnvironment(): NodeJS.ProcessEnv {
  const isOurs =
    /^(npm_(?!config_(registry|cache|userconfig)$)|INIT_CWD$|NODE_(ENV|OPTIONS)$|JEST_|MMMQ_|FORCE_COLOR$)/;
  return { ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !isOurs.test(name))), NO_COLOR: '1' };
}

/**
 * Runs a program to its end.
 * @throws {Error} with all output, unless it exits with 0
 */
export async function run(
  [command = '', ...words]: readonly string[],
  { cwd, env, timeoutMs = TIMEOUT_MS }: RunOptions = {},
): Promise<{ stdout: string; stderr: string }> {
  const options = { cwd, env: { ...userEnvironment(), ...env }, timeout: timeoutMs, maxBuffer: 64 << 20 };
  const running = promisify(execFile)(command, words, { ...options, killSignal: 'SIGKILL' });
  running.child.stdin?.end();
  return running.catch((error: Error & { stdout?: string }) => {
    throw new Error(`${error.message}${error.stdout ?? ''}`, { cause: error });
  });
}
