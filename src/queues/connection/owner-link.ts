import type { Socket } from 'node:net';
import type { WaitSignal } from '../../common/async/index.js';
import { clearInterval, PING, readFrames, setInterval, writeFrame } from '../store/index.js';

const PING_MS = 1_000;
/** Counted in pings, so that time in which this process could not run is not blamed on the owner. */
const SILENT_PINGS = 5;
const MAX_ID = 0xff_ff_ff_ff;

/** A connection to the process that owns a directory. It keeps this process alive only while a request is open. */
export class OwnerLink {
  /** The owner's process id, once it has responded. */
  pid: string | undefined;
  /** Resolves when the owner has responded or the connection has ended. */
  readonly greeted: Promise<void>;
  readonly ended: Promise<void>;
  readonly #open = new Map<number, (response: string | undefined) => void>();
  #lastId = PING;
  #silentPings = 0;

  /** @param onSilence called when the owner stops responding, and with false when it responds again */
  constructor(
    private readonly socket: Socket,
    private readonly onSilence: (isSilent: boolean) => void,
  ) {
    const timer = setInterval(() => this.#ping(), PING_MS).unref();
    this.ended = new Promise((resolve) => {
      socket.once('close', () => {
        clearInterval(timer);
        for (const settle of this.#open.values()) settle(undefined);
        resolve();
      });
    });
    this.greeted = new Promise((resolve) => {
      void this.ended.then(resolve);
      readFrames(socket, (id, text) => {
        if (this.isSilent) onSilence(false);
        this.#silentPings = 0;
        if (id !== PING) return this.#open.get(id)?.(text);
        this.pid = text;
        resolve();
      });
    });
  }

  get isOpen(): boolean {
    return !this.socket.destroyed;
  }

  get isSilent(): boolean {
    return this.#silentPings >= SILENT_PINGS;
  }

  /** @returns undefined if the connection or the signal ended first. The request may then have run or not. */
  send(request: string, signal: WaitSignal): Promise<string | undefined> {
    const { socket } = this;
    if (!this.isOpen || signal.aborted) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const id = (this.#lastId = (this.#lastId % MAX_ID) + 1);
      const settle = (response: string | undefined): void => {
        signal.removeEventListener('abort', cancel);
        if (this.#open.delete(id) && this.#open.size === 0) socket.unref();
        resolve(response);
      };
      const cancel = (): void => {
        writeFrame(socket, id, '');
        settle(undefined);
      };
      signal.addEventListener('abort', cancel);
      if (this.#open.set(id, settle).size === 1) socket.ref();
      writeFrame(socket, id, request);
    });
  }

  close(): void {
    this.socket.destroy();
  }

  #ping(): void {
    if (this.#open.size === 0 && this.pid !== undefined) return;
    if (this.#silentPings === 0) writeFrame(this.socket, PING, '');
    if ((this.#silentPings += 1) === SILENT_PINGS) this.onSilence(true);
  }
}
