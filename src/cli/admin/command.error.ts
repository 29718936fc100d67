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
