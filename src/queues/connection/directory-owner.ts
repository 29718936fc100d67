import type { Socket } from 'node:net';
import { join } from 'node:path';
import { clearTimeout, keptAlive, setTimeout, WaitEnd, type WaitSignal } from '../../common/async/index.js';
import { type PrivateListener, PrivateSockets } from '../../common/file-system/index.js';
import { hold } from '../../common/socket/index.js';
import { ErrorCode, errorMessage, MmmqError, type QueueLogger } from '../../core/index.js';
import { GuestService } from '../../engines/directory/index.js';
import { BrokerPriority, JOBS_INDEX_DIRECTORY, SharedDirectory } from '../../engines/file/index.js';
import { type ClientOptions, endsAttempt, HEAP_BYTES, HEAP_LIMIT_BYTES, type QueueCall } from '../model/index.js';
import { QueueServer, serveSocket } from '../protocol/index.js';
import { QueueStore } from '../store/index.js';
import { watchForBlocks } from './block-watch.js';
import { DirectoryQueueLog } from './directory.queue-log.js';

const CHECK_MS = 200;
/** With more of their budget, the rows would keep the jobs in a thread from starting. */
const MAX_MOVED_SHARE = 0.66;

/** Why an owner has not opened: its thread was ready first, and reads the log instead. */
export const MOVED: MmmqError = new MmmqError(ErrorCode.CLOSED, 'the job queues move to a thread');

/** The process of an owner that runs in a thread. */
export interface Host {
  /** The text of its pings. */
  readonly key: string;
  /** From `QueueStore.handOver`. */
  readonly ownLocks: readonly string[];
  readonly isBlocked: () => boolean;
}

export interface OwnerOptions {
  readonly logger: QueueLogger;
  /** False if a connection of this process has `serve: false`. */
  mayServe(): boolean;
  /** Called once if the directory must go to another process. */
  onUnwanted(): void;
  /** Called while other processes are connected. See `OwnerThreads.start`. */
  startThread?(): Promise<boolean> | undefined;
  readonly host?: Host;
}

/** The store of a directory whose lock this process holds, and the socket on which it serves other processes. */
export class DirectoryOwner {
  /** Aborts when the owner begins to close. */
  readonly end: WaitEnd = new WaitEnd(new MmmqError(ErrorCode.CLOSED, 'the job queues are closed'));
  store!: QueueStore;
  readonly #sockets: PrivateSockets;
  readonly #guests: GuestService;
  readonly #connections = new Set<Socket>();
  /** The connections that wait for the store to open or to move, each with the function that ends its wait. */
  readonly #held = new Map<Socket, () => void>();
  /** This process's calls that run in steps. A store that closes would reject them halfway, so it waits for them. */
  readonly #steppedCalls = new Set<Promise<unknown>>();
  #thread: 'starting' | 'ready' | undefined;
  /** A job that blocks would delay each step of a move, so this process's workers get no job until it has ended. */
  #move: { readonly ended: Promise<void>; end(): void } | undefined;
  #log: DirectoryQueueLog | undefined;
  #endWatch: (() => void) | undefined;
  #server: QueueServer | undefined;
  #listener: PrivateListener | undefined;
  #timer: NodeJS.Timeout | undefined;
  /** The last periodic check. Never rejects. */
  #checked: Promise<void> | undefined;
  #hasWarned = false;

  private constructor(
    private readonly directory: SharedDirectory,
    private readonly options: OwnerOptions,
  ) {
    this.#sockets = new PrivateSockets(directory.path);
    this.#guests = new GuestService(directory.path, options.logger);
    directory.onMove = () => this.#considerMoving();
  }

  /**
   * Leaves the directory if this fails. It listens first, so that others know whom they wait for during a replay.
   * @throws {MmmqError} {@link MOVED}, or why the store cannot be opened
   */
  static async open(directory: SharedDirectory, options: OwnerOptions): Promise<DirectoryOwner> {
    const owner = new DirectoryOwner(directory, options);
    await owner.#listen();
    try {
      owner.store = await owner.#openStore();
    } catch (error) {
      owner.#move?.end();
      await owner.#stopServing();
      throw error;
    }
    owner.#server = new QueueServer(owner.store);
    owner.#admit();
    owner.#checkLater();
    return owner;
  }

  /** A client in this thread. */
  client(options: ClientOptions): QueueCall {
    const call = this.store.client(options);
    return (name, queue, ...args) => {
      const result = call(name, queue, ...args);
      const mayTakeJob = options.storageRetry !== undefined && (name === 'take' || endsAttempt(name));
      if (mayTakeJob) return result.then((taken) => this.#move?.ended.then(() => taken) ?? taken);
      if (name !== 'drain' && name !== 'clean') return result;
      this.#steppedCalls.add(result);
      return result.finally(() => this.#steppedCalls.delete(result));
    };
  }

  /**
   * Runs a request that this process had sent to the previous owner. The receipts make it take effect once.
   * @returns undefined if this owner closed first
   */
  async send(request: string, signal: WaitSignal): Promise<string | undefined> {
    const { end, unlink } = either(signal, this.end);
    const context = { signal: end, connection: this, isLocal: true };
    const { body } = await (this.#server as QueueServer).handle(request, context).finally(unlink);
    return end.aborted ? undefined : body;
  }

  /**
   * @param isHandover whether this process's workers go on as clients of the next owner
   * @returns the locks that it has handed over
   */
  async close(isHandover: boolean): Promise<string[]> {
    try {
      await this.#stopServing();
      this.#server?.close();
      await Promise.allSettled(this.#steppedCalls);
      return await (isHandover ? this.store.handOver() : this.store.close().then(() => []));
    } finally {
      this.#move?.end();
    }
  }

  async #openStore(): Promise<QueueStore> {
    const { logger, host } = this.options;
    const log = await DirectoryQueueLog.open(this.directory, logger);
    this.#log = log;
    if (host !== undefined && this.#listener === undefined) {
      await log.close();
      throw new MmmqError(ErrorCode.IO, 'its own process cannot reach it without a socket');
    }
    const isMoving = (): boolean => this.#thread === 'ready';
    if (isMoving()) log.interrupt(MOVED);
    const index = { directory: join(this.directory.path, JOBS_INDEX_DIRECTORY) };
    const options = { logger, index, isHostBlocked: host?.isBlocked, ownLocks: host?.ownLocks };
    const store = await QueueStore.open(log, options).catch((error: unknown) => {
      throw isMoving() ? MOVED : error;
    });
    if (!isMoving()) return store;
    await store.close();
    throw MOVED;
  }

  /** Clients repeat their open requests at the next owner. */
  async #stopServing(): Promise<void> {
    this.end.end();
    clearTimeout(this.#timer);
    this.#endWatch?.();
    await this.#checked;
    await this.#guests.close();
    this.directory.onMove = undefined;
    await this.#listener?.close();
    await this.#sockets.withdraw();
    for (const socket of this.#connections) socket.destroy();
  }

  /** The queues work without a socket, for this process alone. */
  async #listen(): Promise<void> {
    try {
      await this.#listener?.close();
      await this.#sockets.clear();
      this.#listener = await this.#sockets.listen('queues', (socket) => this.#serve(socket));
    } catch (error) {
      if (this.#hasWarned) return;
      this.#hasWarned = true;
      this.options.logger.warn(
        `other processes cannot use the job queues in ${this.directory.path}: cannot listen on a private socket ` +
          `there (${errorMessage(error)}); to share them, use a directory on a local disk`,
      );
    }
  }

  #serve(socket: Socket): void {
    if (this.end.aborted) {
      socket.destroy();
      return;
    }
    this.#connections.add(socket);
    socket.once('close', () => {
      this.#connections.delete(socket);
      this.#held.get(socket)?.();
      this.#held.delete(socket);
    });
    this.#held.set(socket, hold(socket));
    this.#considerMoving();
    this.#admit();
    this.#watchWhile(SharedDirectory.hasBroker(this.directory.path));
  }

  /** A new client's first job could block this process while the store is still here, so it waits for the move. */
  #admit(): void {
    if (this.#server === undefined || this.#thread !== undefined) return;
    for (const [socket, release] of this.#held) {
      release();
      serveSocket(socket, () => this.#server, this.end, this.options.host?.key);
    }
    this.#held.clear();
  }

  #considerMoving(): void {
    if (this.#thread !== undefined || this.end.aborted) return;
    if (this.#connections.size === 0 && !this.directory.isMoving) return;
    if (this.#isOverBudget && !this.directory.isMoving) return;
    const ready = this.options.startThread?.();
    if (ready === undefined) return;
    this.#thread = 'starting';
    this.#beginMove();
    void ready.then((isReady) => this.#onThreadStarted(isReady));
  }

  /** A thread has only the budget, and a second copy of such a store may not fit the container. */
  get #isOverBudget(): boolean {
    const heapBytes = (this.store as QueueStore | undefined)?.state.heapBytes ?? 0;
    return HEAP_BYTES < HEAP_LIMIT_BYTES && heapBytes > MAX_MOVED_SHARE * HEAP_BYTES;
  }

  #beginMove(): void {
    let resolve: () => void;
    const ended = new Promise<void>((given) => (resolve = given));
    // The thread does not keep the process alive, and a worker that waits for its job must.
    void keptAlive(ended);
    const end = (): void => {
      this.#move = undefined;
      // The caller of `close` must first tell the thread to open, so the workers go on in a later turn.
      setTimeout(() => resolve(), 0);
    };
    this.#move = { ended, end };
  }

  #onThreadStarted(isReady: boolean): void {
    if (this.end.aborted) return;
    this.#thread = isReady ? 'ready' : undefined;
    if (!isReady) {
      this.#move?.end();
      this.#admit();
    } else if (this.#server === undefined) this.#log?.interrupt(MOVED);
    else this.options.onUnwanted();
  }

  /** The store cannot move beside a broker that does not share its topics. A blocked event loop is logged instead. */
  #watchWhile(isNeeded: boolean): void {
    if (!isNeeded || this.options.host !== undefined) {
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

  #checkLater(): void {
    this.#timer = setTimeout(() => {
      this.#checked = this.#check();
    }, CHECK_MS).unref();
  }

  async #check(): Promise<void> {
    const { path, lock } = this.directory;
    const hasBroker = (): boolean => SharedDirectory.hasBroker(path);
    const isUnwanted = !hasBroker() && (!this.options.mayServe() || (await BrokerPriority.isClaimed(this.#sockets)));
    const isReachable = (await this.#listener?.exists()) === true;
    // If the directory was removed, its path may name another owner's by now.
    if ((isUnwanted || !isReachable) && !(await lock.isHeld())) return;
    if (this.end.aborted) return;
    if (isUnwanted && !hasBroker()) return this.options.onUnwanted();
    if (!isReachable && (await this.#sockets.isRequested())) await this.#listen();
    await (hasBroker() ? this.#guests.close() : this.#guests.check());
    if (this.end.aborted) return;
    // A broker may have stopped, or a test may have restored its timers.
    this.#considerMoving();
    this.#watchWhile(hasBroker() && this.#connections.size > 0);
    this.#checkLater();
  }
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
