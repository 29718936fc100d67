import * as timers from 'node:timers';
import { systemClock, WaitEnd } from '../../common/async/index.js';
import { DataDirectoryLockedError, type PrivateListener, PrivateSockets } from '../../common/file-system/index.js';

/** Captured now, because an application's tests may fake the timers later. */
const { setTimeout, clearTimeout } = timers;

const POLL_MS = 25;
/** How long job queues may take to finish their writes and release the directory. */
const HANDOVER_MS = 15_000;
/** Job queues sign the lock file just after they have locked it, and remove their signature just before they unlock. */
const UNSIGNED_MS = 1_000;
/** A broker that is paused must not keep the queues from running. */
const RESPONSE_MS = 1_000;

/**
 * A starting broker's request for a data directory. A broker cannot work through a socket, so it goes before processes
 * that have only job queues. It listens on a socket while it waits, so the request ends with its process.
 */
export class BrokerPriority {
  readonly #sockets: PrivateSockets;
  #listener: PrivateListener | undefined;
  #wasRequested: boolean | undefined;

  constructor(rootDir: string) {
    this.#sockets = new PrivateSockets(rootDir);
  }

  /** Whether job queues must release the directory, or leave it alone. Never rejects. */
  static async isClaimed(sockets: PrivateSockets): Promise<boolean> {
    const socket = await sockets.connect('broker').catch(() => undefined);
    if (socket === undefined) return false;
    return new Promise((resolve) => {
      const end = (isClaimed: boolean): void => {
        clearTimeout(timer);
        socket.destroy();
        resolve(isClaimed);
      };
      const timer = setTimeout(() => end(false), RESPONSE_MS);
      socket.once('data', () => end(true)).once('close', () => end(false));
    });
  }

  /**
   * Runs an attempt to lock the directory, and repeats it while job queues hand the directory over.
   * @throws {DataDirectoryLockedError} something else holds the directory, or the queues did not release it
   */
  async acquire<Lock>(attempt: () => Promise<Lock>): Promise<Lock> {
    const beganAtMs = systemClock.monotonicMs();
    for (let signedAtMs = beganAtMs; ; await systemClock.sleep(POLL_MS, new WaitEnd())) {
      try {
        return await attempt();
      } catch (error) {
        if (!(error instanceof DataDirectoryLockedError)) throw error;
        const nowMs = systemClock.monotonicMs();
        if (error.isQueues) signedAtMs = nowMs;
        else if (!(await this.#sockets.isRequested())) throw error;
        // On Windows, a holder without the lock's addon keeps others from reading its signature.
        else if (error.owner === '' && process.platform === 'win32') signedAtMs = nowMs;
        if (nowMs - beganAtMs > HANDOVER_MS || nowMs - signedAtMs > UNSIGNED_MS) throw error;
        if (!(await this.announce()) && !(await this.#sockets.isRequested())) throw error;
      }
    }
  }

  async end(): Promise<void> {
    const listener = this.#listener;
    this.#listener = undefined;
    await listener?.close();
    // The broker would take its own directory for a request to open job queues.
    if (listener !== undefined && this.#wasRequested === false) await this.#sockets.withdraw();
  }

  /** @returns whether the queues can see the request */
  async announce(): Promise<boolean> {
    if (await this.#listener?.exists()) return true;
    await this.end();
    this.#wasRequested = await this.#sockets.isRequested();
    this.#listener = await this.#sockets.listen('broker', (socket) => socket.end('!')).catch(() => undefined);
    return this.#listener !== undefined;
  }
}
