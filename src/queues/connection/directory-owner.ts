import type { Socket } from 'node:net';
import { join } from 'node:path';
import { WaitEnd, type WaitSignal } from '../../common/async/index.js';
import { type PrivateListener, PrivateSockets } from '../../common/file-system/index.js';
import { ErrorCode, errorMessage, MmmqError, type QueueLogger } from '../../core/index.js';
import { BrokerPriority, JOBS_INDEX_DIRECTORY, SharedDirectory } from '../../engines/file/index.js';
import { clearTimeout, QueueServer, QueueStore, serveSocket, setTimeout } from '../store/index.js';
import { DirectoryQueueLog } from './directory.queue-log.js';

const CHECK_MS = 200;

export interface OwnerOptions {
  readonly logger: QueueLogger;
  /** False if a connection of this process has `serve: false`. */
  mayServe(): boolean;
  /** Called once if the directory must go to another process. */
  onUnwanted(): void;
}

/** The store of a directory whose lock this process holds, and the socket on which it serves other processes. */
export class DirectoryOwner {
  /** Aborts when the owner begins to close. */
  readonly end: WaitEnd = new WaitEnd(new MmmqError(ErrorCode.CLOSED, 'the job queues are closed'));
  store!: QueueStore;
  readonly #sockets: PrivateSockets;
  readonly #connections = new Set<Socket>();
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
  }

  /** Leaves the directory if this fails. It listens first, so that others know whom they wait for during a replay. */
  static async open(directory: SharedDirectory, options: OwnerOptions): Promise<DirectoryOwner> {
    const owner = new DirectoryOwner(directory, options);
    const { logger } = options;
    await owner.#listen();
    try {
      const index = { directory: join(directory.path, JOBS_INDEX_DIRECTORY) };
      owner.store = await QueueStore.open(await DirectoryQueueLog.open(directory, logger), { logger, index });
    } catch (error) {
      await owner.#stopServing();
      throw error;
    }
    owner.#server = new QueueServer(owner.store);
    for (const socket of owner.#connections) socket.resume();
    owner.#checkLater();
    return owner;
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

  /** @param isHandover whether this process's workers go on as clients of the next owner */
  async close(isHandover: boolean): Promise<void> {
    await this.#stopServing();
    this.#server?.close();
    await (isHandover ? this.store.handOver() : this.store.close());
  }

  /** Clients repeat their open requests at the next owner. */
  async #stopServing(): Promise<void> {
    this.end.end();
    clearTimeout(this.#timer);
    await this.#checked;
    await this.#listener?.close();
    await this.#sockets.withdraw();
    for (const socket of this.#connections) socket.destroy();
  }

  /** The queues work without a socket, for this process alone. */
  async #listen(): Promise<void> {
    if (!PrivateSockets.areSupported) return;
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
    if (this.end.aborted) return void socket.destroy();
    this.#connections.add(socket);
    socket.once('close', () => this.#connections.delete(socket));
    serveSocket(socket, () => this.#server, this.end);
    if (this.#server === undefined) socket.pause();
  }

  #checkLater(): void {
    this.#timer = setTimeout(() => (this.#checked = this.#check()), CHECK_MS).unref();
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
    if (!this.end.aborted) this.#checkLater();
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
