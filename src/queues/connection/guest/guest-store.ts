import type { Socket } from 'node:net';
import { join } from 'node:path';
import { monotonicMs, pauseInBackground, WaitEnd, type WaitSignal } from '../../../common/async/index.js';
import { NodeFileSystem, type PrivateListener, PrivateSockets } from '../../../common/file-system/index.js';
import { hold } from '../../../common/socket/index.js';
import { ErrorCode, errorMessage, MmmqError, type QueueLogger } from '../../../core/index.js';
import { BrokerPriority, JOBS_INDEX_DIRECTORY, SharedDirectory } from '../../../engines/file/index.js';
import { QueueServer } from '../../protocol/index.js';
import { QueueStore } from '../../store/index.js';
import { either } from '../directory-owner.js';
import { DirectoryQueueLog } from '../directory.queue-log.js';

const CHECK_MS = 50;
/** A process that has just missed the socket gets this long to take the lock first. */
const HEAD_START_MS = 25;
/** How long another process waits for the requests that are in flight. */
const GRACE_MS = 1_000;
/** A store stays open without requests for this many times as long as it took to open, within these limits. */
const IDLE = { factor: 10, minMs: 200, maxMs: 10_000 };
/** A process of another user cannot ask for the directory, so even a busy store closes after this long. */
const MIN_LIFETIME_MS = 5_000;

const RELEASED = new MmmqError(ErrorCode.CLOSED, 'another process needs the job queues');

/**
 * The store of a stopped application, opened for a few requests. It serves no other process. One that connects is told
 * that the store is opening, which it waits for whatever its `lockWaitMs`, and then finds the lock free.
 */
export class GuestStore {
  /** Rejects if the store cannot be opened. Also resolves if the directory was released first. */
  readonly opened: Promise<void>;
  /** Resolves when the directory is free again. Never rejects. */
  readonly released: Promise<void>;
  /** Whether another process wants the directory, or may. It then gets time to take it. */
  isWanted = false;
  readonly #end = new WaitEnd(RELEASED);
  readonly #sockets: PrivateSockets;
  readonly #waiting = new Map<Socket, () => void>();
  #listener: PrivateListener | undefined;
  #log: DirectoryQueueLog | undefined;
  #open: { readonly store: QueueStore; readonly server: QueueServer; readonly tookMs: number } | undefined;
  #requests = 0;
  #usedAtMs = monotonicMs();

  constructor(
    private readonly dir: string,
    private readonly logger: QueueLogger,
  ) {
    this.#sockets = new PrivateSockets(dir);
    this.opened = this.#openStore().catch((error: unknown) => {
      if (this.#end.aborted) return;
      this.#end.end();
      throw error;
    });
    this.released = this.#untilUnneeded().then(() => this.#release());
  }

  get isOpening(): boolean {
    return this.#open === undefined && !this.#end.aborted;
  }

  /** @returns undefined if the directory is released first. The request may then have run or not. */
  async send(request: string, signal: WaitSignal): Promise<string | undefined> {
    if (this.isWanted) return undefined;
    const { end, unlink } = either(signal, this.#end);
    this.#requests += 1;
    try {
      await this.opened;
      if (end.aborted) return undefined;
      const response = await this.#open?.server.handle(request, { signal: end, connection: this, isSameUser: true });
      return end.aborted ? undefined : response?.body;
    } finally {
      unlink();
      this.#requests -= 1;
      this.#usedAtMs = monotonicMs();
    }
  }

  close(): Promise<void> {
    this.#end.end();
    return this.released;
  }

  /** A process that finds the lock held needs a socket to wait on, so this listens before it locks. */
  async #openStore(): Promise<void> {
    const { dir, logger } = this;
    this.#listener = await this.#sockets
      .listen('queues', (socket) => this.#onConnection(socket))
      .catch(() => undefined);
    await pauseInBackground(HEAD_START_MS);
    const beganAtMs = monotonicMs();
    const directory = await SharedDirectory.join(new NodeFileSystem(), dir, 'queues');
    this.#log = await DirectoryQueueLog.open(directory, logger);
    if (this.#end.aborted) this.#log.interrupt(RELEASED);
    const store = await QueueStore.open(this.#log, { logger, index: { directory: join(dir, JOBS_INDEX_DIRECTORY) } });
    this.#open = { store, server: new QueueServer(store), tookMs: monotonicMs() - beganAtMs };
  }

  #onConnection(socket: Socket): void {
    this.isWanted = true;
    this.#waiting.set(socket, hold(socket));
  }

  async #untilUnneeded(): Promise<void> {
    const beganAtMs = monotonicMs();
    let wantedAtMs: number | undefined;
    while (!this.#end.aborted) {
      await pauseInBackground(CHECK_MS);
      const nowMs = monotonicMs();
      const keepMs = this.#listener === undefined ? 0 : (this.#open?.tookMs ?? Infinity) * IDLE.factor;
      const isOld = this.#open !== undefined && nowMs - beganAtMs > Math.max(keepMs, MIN_LIFETIME_MS);
      if (isOld || (await BrokerPriority.isClaimed(this.#sockets))) this.isWanted = true;
      if (this.isWanted) {
        wantedAtMs ??= nowMs;
        if (this.#requests === 0 || nowMs - wantedAtMs > GRACE_MS) return;
      }
      const idleMs = Math.min(Math.max(keepMs, IDLE.minMs), IDLE.maxMs);
      if (this.#requests === 0 && nowMs - this.#usedAtMs > idleMs) return;
    }
  }

  async #release(): Promise<void> {
    this.#end.end();
    if (this.#open === undefined) this.#log?.interrupt(RELEASED);
    await this.opened.catch(() => undefined);
    try {
      this.#open?.server.close();
      await (this.isWanted ? this.#open?.store.handOver() : this.#open?.store.close());
    } catch (error) {
      this.logger.error(`cannot close the job queues in ${this.dir}: ${errorMessage(error)}`);
    }
    await this.#listener?.close();
    for (const [socket, endWait] of this.#waiting) {
      endWait();
      socket.destroy();
    }
  }
}
