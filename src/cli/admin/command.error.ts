import { ExitCode } from '../exit-code.js';

/** An expected failure of a command. It is printed as one line, without a stack trace. */
export class CommandError extends Error {
  constructor(
    message: string,
    readonly exitCode: ExitCode = ExitCode.FAILED,
  ) {
    super(message);
  }
}

export function hasExitCode(error: unknown, exitCode: ExitCode): error is CommandError {
  return error instanceof CommandError && error.exitCode === exitCode;
}

/** @returns undefined if the broker does not have what the request names */
export function ifFound<T>(request: Promise<T>): Promise<T | undefined> {
  return request.catch((error: unknown) => {
    if (!hasExitCode(error, ExitCode.NOT_FOUND)) throw error;
    return undefined;
  });
}
