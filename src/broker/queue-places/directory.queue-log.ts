import type { QueueLog, QueueLogger } from '../queues/index.js';
import { systemClock, type WaitSignal } from '../../common/async/index.js';
import {
  DataDirectoryLockedError,
  ensureDirectory,
  FileError,
  NodeFileSystem,
} from '../../common/file-system/index.js';
import {
  type AppendOptions,
  type AppendOutcome,
  conflictError,
  type Engine,
  ErrorCode,
  type LogEntry,
  type LogUsage,
  MmmqError,
  type Payload,
  QUEUES_LOG,
  type ReadLimits,
  type TopicLog,
} from '../../core/index.js';
import { openQueuesEngine, SharedDirectory, waitForLock } from '../../engines/file/index.js';

export interface DirectoryLogOptions {
  /** Absolute. */
  readonly dir: string;
  readonly lockWaitMs: number;
  readonly logger: QueueLogger;
  /** Ends the wait for the lock. */
  readonly signal: WaitSignal;
  /** Called once if another process holds the directory. */
  onWait(): void;
}

interface Attachment {
  readonly engine: Engine;
  readonly log: TopicLog;
}

/**
 * The log of job queues in a data directory. It is on the engine of this process's broker while one runs there, and
 * otherwise on an engine of its own. Operations wait while it changes from one to the other.
 */
export class DirectoryQueueLog implements QueueLog {
  /** Undefined after a recall, until the next operation. */
  #attachment: Attachment | undefined;
  /** Its offsets stay valid after a recall, since only this object writes the log. */
  #lastLog!: TopicLog;
  #ownEngine: Engine | undefined;
  #inFlight = 0;
  #onIdle: (() => void) | undefined;
  #isClosed = false;

  private constructor(
    private readonly directory: SharedDirectory,
    private readonly options: DirectoryLogOptions,
  ) {
    directory.recallQueues = () => this.#detach();
  }

  /** Locks the directory, unless this process's broker has done so, and recovers the log. */
  static async open(options: DirectoryLogOptions): Promise<DirectoryQueueLog> {
    const log = new DirectoryQueueLog(await join(options), options);
    try {
      await log.#use(async () => undefined);
    } catch (error) {
      await log.#close(true);
      throw error;
    }
    return log;
  }

  get firstOffset(): number {
    return this.#lastLog.firstOffset;
  }

  get nextOffset(): number {
    return this.#lastLog.nextOffset;
  }

  get usage(): LogUsage {
    return this.#lastLog.usage;
  }

  appendAt(offset: number, payloads: readonly Payload[], options: AppendOptions): Promise<AppendOutcome> {
    return this.#use(async ({ log }) =>
      offset === log.nextOffset
        ? log.append(payloads, undefined, options)
        : { offsets: [], failure: conflictError(QUEUES_LOG) },
    ).catch((failure: MmmqError) => ({ offsets: [], failure }));
  }

  read(offset: number, limits: ReadLimits): Promise<readonly LogEntry[]> {
    return this.#use(({ log }) => log.read(offset, limits));
  }

  trim(offset: number): Promise<number> {
    return this.#use(({ log }) => log.trim(offset));
  }

  freeBytes(): Promise<number | undefined> {
    return this.#use(({ engine }) => engine.freeBytes());
  }

  close(): Promise<void> {
    return this.#close(false);
  }

  async #close(hasFailed: boolean): Promise<void> {
    const { directory } = this;
    if (this.#isClosed) return;
    this.#isClosed = true;
    try {
      await directory.handover.run(() => this.#detach());
    } finally {
      directory.recallQueues = undefined;
      await directory.leave('queues', hasFailed);
    }
  }

  async #use<Result>(operation: (attachment: Attachment) => Promise<Result>): Promise<Result> {
    while (this.#attachment === undefined) await this.directory.handover.run(() => this.#attach());
    this.#inFlight += 1;
    try {
      return await operation(this.#attachment);
    } finally {
      if ((this.#inFlight -= 1) === 0) this.#onIdle?.();
    }
  }

  async #attach(): Promise<void> {
    if (this.#isClosed) throw new MmmqError(ErrorCode.CLOSED, 'the job queues are closed');
    if (this.#attachment !== undefined) return;
    const { dir, logger } = this.options;
    const engine =
      this.directory.brokerEngine ?? (this.#ownEngine ??= await openQueuesEngine(dir, this.directory.lock, logger));
    this.#lastLog = await engine.create(QUEUES_LOG);
    this.#attachment = { engine, log: this.#lastLog };
  }

  async #detach(): Promise<void> {
    const engine = this.#ownEngine;
    this.#attachment = this.#ownEngine = undefined;
    if (this.#inFlight > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    await engine?.close();
  }
}

async function join({ dir, lockWaitMs, logger, signal, onWait }: DirectoryLogOptions): Promise<SharedDirectory> {
  const fileSystem = new NodeFileSystem();
  try {
    await ensureDirectory(fileSystem, dir);
    return await waitForLock(() => SharedDirectory.join(fileSystem, dir, 'queues'), {
      clock: systemClock,
      waitMs: lockWaitMs,
      signal,
      onWait: () => {
        onWait();
        if (!signal.aborted) logger.warn(`the directory ${dir} is in use; waiting up to ${lockWaitMs} ms`);
      },
    });
  } catch (error) {
    if (error instanceof DataDirectoryLockedError) throw lockedError(error, lockWaitMs);
    if (!(error instanceof FileError)) throw error;
    const remedy = error.isDiskFull
      ? 'free disk space, or set dir to a directory on another disk'
      : `make ${error.path} writable for this process, or set dir to another directory`;
    throw new MmmqError(error.code, `cannot open the job queues in ${dir} (${error.message}): ${remedy}`, {
      cause: error,
    });
  }
}

function lockedError({ rootDir, owner }: DataDirectoryLockedError, lockWaitMs: number): MmmqError {
  const holder =
    owner === String(process.pid)
      ? 'another thread, test file or copy of mmmq in this process; close its queues and workers'
      : `another process${owner === '' ? '' : ` (${owner})`}; stop that process`;
  return new MmmqError(
    ErrorCode.LOCKED,
    `cannot open the job queues in ${rootDir}: after ${lockWaitMs} ms (lockWaitMs), the directory is still in use by ` +
      `${holder}, or set dir to another directory`,
  );
}
