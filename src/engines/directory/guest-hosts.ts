import type { Socket } from 'node:net';
import { pauseInBackground } from '../../common/async/index.js';
import { NodeFileSystem, type PrivateListener, PrivateSockets } from '../../common/file-system/index.js';
import { hold } from '../../common/socket/index.js';
import { errorMessage, type QueueLogger } from '../../core/index.js';
import { BrokerPriority, DEFAULT_STORAGE, type SharedDirectory } from '../file/index.js';
import { DirectoryHost, nodeSocketsOf } from './directory-host.js';

const CHECK_MS = 50;

/**
 * Runs `release` when an application wants the directory that a guest holds, or when `isUnneeded` says so. A process
 * with job queues is told that the owner is opening, which it waits for whatever its `lockWaitMs`.
 */
export async function releaseOnDemand(
  directory: SharedDirectory,
  isUnneeded: () => boolean,
  release: (isWanted: boolean) => Promise<void>,
): Promise<void> {
  const sockets = new PrivateSockets(directory.path);
  const waiting = new Map<Socket, () => void>();
  let listener: PrivateListener | undefined;
  let isWanted = false;
  while (!isWanted && !isUnneeded()) {
    await pauseInBackground(CHECK_MS);
    if (!(await sockets.isRequested())) continue;
    listener ??= await sockets.listen('queues', (socket) => waiting.set(socket, hold(socket))).catch(() => undefined);
    isWanted = waiting.size > 0 || directory.hasJobOwner || (await BrokerPriority.isClaimed(sockets));
  }
  await listener?.close();
  // A broker would take the directory of the sockets for a request to open job queues.
  if (listener !== undefined && waiting.size === 0) await sockets.withdraw();
  await release(isWanted);
  for (const [socket, endWait] of waiting) {
    endWait();
    socket.destroy();
  }
}

/** Serves the topics of a stopped application to guests, in a thread that owns the directory for its job queues. */
export class GuestService {
  #host: DirectoryHost | undefined;
  /** Defined from the first connection on. Never rejects. */
  #opened: Promise<void> | undefined;
  #lastProblem: string | undefined;

  /** @param dir a real path */
  constructor(
    private readonly dir: string,
    private readonly logger: QueueLogger,
  ) {}

  /** Listens while guests ask, and closes the topics after the last guest. Calls must not overlap. Never rejects. */
  async check(): Promise<void> {
    if (this.#opened !== undefined && this.#host?.hasConnections === false) await this.close();
    if (this.#host !== undefined || !(await nodeSocketsOf(this.dir).isRequested())) return;
    const { dir: rootDir, logger } = this;
    const host: DirectoryHost = new DirectoryHost(
      { fileSystem: new NodeFileSystem(), logger: { ...logger, log: () => undefined } },
      { storage: { ...DEFAULT_STORAGE, rootDir }, access: 'guest', holdsNewcomers: () => this.#open(host) },
    );
    this.#host = host;
    await host.listen().catch(() => (this.#host = undefined));
  }

  /** Never rejects. */
  async close(): Promise<void> {
    const host = this.#host;
    this.#host = undefined;
    await this.#opened;
    this.#opened = undefined;
    await host?.close().catch((error: unknown) => this.#report(error));
  }

  #open(host: DirectoryHost): boolean {
    if (this.#host !== host) return true;
    this.#opened ??= host.open(true).then(
      () => host.admit(),
      (error: unknown) => {
        this.#report(error);
        return host.close();
      },
    );
    return false;
  }

  #report(error: unknown): void {
    const problem = `cannot serve the topics in ${this.dir} to another process: ${errorMessage(error)}`;
    if (problem !== this.#lastProblem) this.logger.error(problem);
    this.#lastProblem = problem;
  }
}
