import type { Socket } from 'node:net';
import { join } from 'node:path';
import { ignore, keptAlive, setTimeout, WaitEnd, type WaitSignal } from '../../../foundation/common/async/index.js';
import { NodeFileSystem } from '../../../foundation/common/file-system/index.js';
import { ErrorCode, MmmqError, type QueueLogger } from '../../../foundation/core/index.js';
import { TopicsService } from '../../../engines/directory/index.js';
import { DEFAULT_STORAGE, JOBS_INDEX_DIRECTORY } from '../../../engines/file/index.js';
import type { DirectoryService, HeldDirectory } from '../../../engines/ownership/index.js';
import { type ClientOptions, endsAttempt, HEAP_BYTES, HEAP_LIMIT_BYTES, type QueueCall } from '../model/index.js';
import { QueueServer, serveSocket } from '../protocol/index.js';
import { QueueStore } from '../store/index.js';
import { watchForBlocks } from './block-watch.js';
import { DirectoryQueueLog } from './directory.queue-log.js';

/**
 * A thread's heap is only as large as the memory budget. If the rows took more than this share of it, the store would
 * hold jobs back there to save memory.
 */
const MAX_MOVED_SHARE = 0.66;

const INTERRUPTED = new MmmqError(ErrorCode.CLOSED, 'the job queues go to another owner');

/** The process of an owner that runs in a thread. */
export interface OwnProcess {
  /** The text of its pings. */
  readonly key: string;
  /** From `QueueStore.handOver`. */
  readonly ownLocks: readonly string[];
  readonly isBlocked: () => boolean;
}

export interface JobsOptions {
  readonly logger: QueueLogger;
  readonly ownProcess?: OwnProcess;
  /** See `DirectoryLocation`. */
  readonly deferIndexSync?: boolean | undefined;
  /** Called if the store cannot be opened, unless it was interrupted. */
  onFailure?(error: unknown): void;
}

/** The job queues of a directory whose lock this thread holds. */
export class JobsService implements DirectoryService {
  /** Aborts when the service begins to close. */
  readonly end: WaitEnd = new WaitEnd(new MmmqError(ErrorCode.CLOSED, 'the job queues are closed'));
  /** The locks that it has handed over. See `QueueStore.handOver`. */
  ownLocks: readonly string[] = [];
  #open: { readonly store: QueueStore; readonly server: QueueServer } | undefined;
  readonly #sockets = new Set<Socket>();
  /** This process's calls that run in steps. A store that closes would reject them halfway, so it waits for them. */
  readonly #steppedCalls = new Set<Promise<unknown>>();
  /** While it is defined, this process's workers get no job. */
  #pause: { readonly ended: Promise<void>; end(): void } | undefined;
  #log: DirectoryQueueLog | undefined;
  #isInterrupted = false;
  #endWatch: (() => void) | undefined;

  constructor(
    private readonly directory: HeldDirectory,
    private readonly options: JobsOptions,
  ) {}

  /** Use it only once the service is open. */
  get store(): QueueStore {
    return this.#open?.store as QueueStore;
  }

  /**
   * Whether the store fits a thread. In a small container, a thread's heap is limited to the memory budget, and a
   * second copy of a larger store might not fit the container.
   */
  get mayMove(): boolean {
    const heapBytes = this.#open?.store.state.heapBytes ?? 0;
    return HEAP_BYTES >= HEAP_LIMIT_BYTES || heapBytes <= MAX_MOVED_SHARE * HEAP_BYTES;
  }

  async open(): Promise<void> {
    const { logger, ownProcess, deferIndexSync } = this.options;
    try {
      const log = await DirectoryQueueLog.open(this.directory, logger, deferIndexSync);
      this.#log = log;
      if (this.#isInterrupted) log.interrupt(INTERRUPTED);
      const store = await QueueStore.open(log, {
        logger,
        index: { directory: join(this.directory.path, JOBS_INDEX_DIRECTORY) },
        isOwnProcessBlocked: ownProcess?.isBlocked,
        ownLocks: ownProcess?.ownLocks,
      });
      this.#open = { store, server: new QueueServer(store, { takesMore: true }) };
    } catch (error) {
      if (!this.#isInterrupted) this.options.onFailure?.(error);
      throw error;
    }
  }

  interrupt(): void {
    this.#isInterrupted = true;
    if (this.#open === undefined) this.#log?.interrupt(INTERRUPTED);
  }

  serve(socket: Socket): void {
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    serveSocket(socket, () => this.#open?.server, this.end, this.options.ownProcess?.key);
  }

  /** A client in this thread. */
  client(options: ClientOptions): QueueCall {
    const call = this.store.client(options);
    return (name, queue, ...args) => {
      const result = call(name, queue, ...args);
      const mayTakeJob = options.storageRetry !== undefined && (name === 'take' || endsAttempt(name));
      if (mayTakeJob) return result.then((taken) => this.#pause?.ended.then(() => taken) ?? taken);
      if (name !== 'drain' && name !== 'clean') return result;
      this.#steppedCalls.add(result);
      return result.finally(() => this.#steppedCalls.delete(result));
    };
  }

  /**
   * Runs a request of this process, such as one that it had sent to the previous owner. The receipts make it take
   * effect once.
   * @returns undefined if the service closed first
   */
  async send(request: string, signal: WaitSignal, isGuest: boolean = false): Promise<string | undefined> {
    const { end, unlink } = either(signal, this.end);
    const context = { signal: end, connection: this, isLocal: !isGuest, isSameUser: isGuest };
    const response = await this.#open?.server.handle(request, context).finally(unlink);
    return end.aborted ? undefined : response?.body;
  }

  pause(isPaused: boolean): void {
    if (!isPaused) return this.#pause?.end();
    if (this.#pause !== undefined) return;
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    // The thread does not keep the process alive, and a worker that waits for its job must.
    void keptAlive(ended);
    const end = (): void => {
      this.#pause = undefined;
      setTimeout(() => resolve(), 0);
    };
    this.#pause = { ended, end };
  }

  /** The store cannot move beside a broker that does not share its topics. A blocked event loop is logged instead. */
  noteDependants(hasDependants: boolean): void {
    if (!hasDependants || this.options.ownProcess !== undefined) {
      this.#endWatch?.();
      this.#endWatch = undefined;
      return;
    }
    this.#endWatch ??= watchForBlocks((blockedMs) =>
      this.options.logger.warn(
        `this process was blocked or paused for ${blockedMs} ms, and the other processes that use the job queues in ` +
          `${this.directory.path} had to wait, because its broker serves them; give LocalModule shared: true, or ` +
          'run CPU-heavy work in a process without a broker, or in a sandboxed processor',
      ),
    );
  }

  /** Clients repeat their open requests at the next owner. */
  stop(): void {
    this.end.end();
    this.noteDependants(false);
  }

  async close(isHandover: boolean): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    if (this.#open === undefined) return this.#log?.close();
    const { store, server } = this.#open;
    server.close();
    await Promise.allSettled(this.#steppedCalls);
    if (isHandover && !this.#isInterrupted) this.ownLocks = await store.handOver();
    else await store.close();
  }

  /** The workers go on in a later turn, by which a thread has been told to open. */
  dismiss(): void {
    this.pause(false);
  }
}

/** The topics of a stopped application, for the guests of a process that has only job queues. */
export function guestTopicsOf(directory: HeldDirectory, logger: QueueLogger): DirectoryService {
  return new TopicsService(directory, {
    fileSystem: new NodeFileSystem(),
    logger: { ...logger, log: ignore },
    storage: { ...DEFAULT_STORAGE, rootDir: directory.path },
    access: 'guest',
  });
}

/** A signal that aborts with the first of two. `unlink` removes its listeners from them. */
export function either(first: WaitSignal, second: WaitSignal, reason?: Error): { end: WaitEnd; unlink: () => void } {
  const end = new WaitEnd(reason);
  const unlink = (): void => {
    for (const signal of [first, second]) signal.removeEventListener('abort', abort);
  };
  const abort = (): void => {
    unlink();
    end.end();
  };
  for (const signal of [first, second]) signal.addEventListener('abort', abort);
  if (first.aborted || second.aborted) abort();
  return { end, unlink };
}
