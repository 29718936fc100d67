import { createWriteStream } from 'node:fs';
import { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { SingleBar } from 'cli-progress';
import { ignore } from '../foundation/common/async/index.js';
import { NO_PROGRESS, type Progress } from '../engines/file/offline/index.js';
import { ErrorCode, MmmqError } from '../foundation/core/index.js';

/** The output streams of a command. */
export interface Terminal {
  /**
   * Writes to standard output. Resolves with true once written, or with false if the reader has closed the stream.
   * @throws {MmmqError} IO if the write fails, for example on a full disk
   */
  print(text: string | Buffer): Promise<boolean>;
  /** Writes a diagnostic line to standard error. */
  note(line: string): void;
  /** Shown on standard error if that is a TTY. */
  readonly progress: Progress;
  /**
   * Progress for commands that print as they work. Hidden if standard output is a TTY, where the output shows progress.
   */
  readonly progressOfPrinting: Progress;
}

/** Error codes of the first write after the reader has closed the stream, and of the writes after it. */
const CLOSED_OUTPUT_CODES: ReadonlySet<string | undefined> = new Set(['EPIPE', 'ERR_STREAM_DESTROYED']);

/** Shorter runs show no progress bar. */
const LONG_RUN_MS = 1_000;
const MIB = 1024 * 1024;

type Output = Writable & { readonly isTTY?: boolean };

/** The process's own streams. A reader that exits early, such as `head`, is not an error; a full disk is. */
export class ProcessTerminal implements Terminal {
  readonly progress: Progress;
  readonly progressOfPrinting: Progress;

  /** @param nowMs a monotonic clock with any origin */
  constructor(
    private readonly output: Output = standardOutput(),
    private readonly errors: Output = process.stderr,
    nowMs: () => number = () => performance.now(),
  ) {
    // Each write receives its own error through its callback.
    for (const stream of [output, errors]) stream.on('error', ignore);
    this.progress = errors.isTTY === true ? new ProgressBar(errors, nowMs) : NO_PROGRESS;
    this.progressOfPrinting = output.isTTY === true ? NO_PROGRESS : this.progress;
  }

  print(text: string | Buffer): Promise<boolean> {
    return new Promise((resolve, reject) => {
      // A write that is in flight when the reader exits may get no callback, only this event.
      const onClose = (): void => resolve(false);
      this.output.once('close', onClose);
      this.output.write(text, (error?: NodeJS.ErrnoException | null) => {
        this.output.off('close', onClose);
        if (error === undefined || error === null) resolve(true);
        else if (CLOSED_OUTPUT_CODES.has(error.code)) resolve(false);
        else
          reject(
            new MmmqError(ErrorCode.IO, `cannot write the output, so it is incomplete: ${error.message}`, {
              cause: error,
            }),
          );
      });
    });
  }

  note(line: string): void {
    // Clear the progress bar from the line. The next update redraws it.
    this.progress.end();
    this.errors.write(`${line}\n`);
  }
}

class ProgressBar implements Progress {
  private bar: SingleBar | undefined;
  private startedAtMs = 0;
  private totalBytes = 0;
  private bytes = 0;

  constructor(
    private readonly stream: Output,
    private readonly nowMs: () => number,
  ) {}

  begin(totalBytes: number): void {
    this.startedAtMs = this.nowMs();
    this.totalBytes = totalBytes;
    this.bytes = 0;
  }

  add(bytes: number): void {
    this.bytes += bytes;
    if (this.bar === undefined && this.nowMs() - this.startedAtMs > LONG_RUN_MS) {
      this.bar = new SingleBar({
        stream: this.stream,
        clearOnComplete: true,
        // If disabled, line wrapping would stay off in the terminal after an interrupted run. The line is short enough.
        linewrap: true,
        barsize: 30,
        format: 'read [{bar}] {value} of {total} MiB, {eta_formatted} remaining',
      });
      this.bar.start(Math.ceil(this.totalBytes / MIB), 0);
    }
    this.bar?.update(Math.floor(this.bytes / MIB));
  }

  end(): void {
    this.bar?.stop();
    this.bar = undefined;
  }
}

/**
 * If stdout is a file, Node treats a partial write as complete. A separate write stream writes everything or reports an
 * error. Any stdout that is not a file is a Socket. Do not test this with `fstat`: after an `fstat` of a pipe, Node may
 * leave symlinks in module paths unresolved, and then cannot find their imports.
 */
function standardOutput(): Output {
  const output: Output & { readonly fd: number } = process.stdout;
  return output instanceof Socket ? output : createWriteStream('', { fd: output.fd, autoClose: false });
}
