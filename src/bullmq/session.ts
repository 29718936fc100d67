import { EventEmitter } from 'node:events';
import { type Client, Place } from '../broker/queue-places/index.js';
import type { EventId, QueueCall, QueueStore } from '../broker/queues/index.js';
import { backoffMs, systemClock, untilAborted, WaitEnd } from '../common/async/index.js';
import type { ConnectionSettings } from './connection.options.js';

const OPEN_BACKOFF = { initialMs: 100, maxMs: 5_000 };

/** BullMQ recognizes a closed connection by this message. */
export function closedError(): Error {
  return new Error('Connection is closed.');
}

/** The calls of a session that end with one signal. */
interface Line {
  readonly end: WaitEnd;
  call?: QueueCall;
}

/** One BullMQ object's use of a store. It emits `ready`, `error` and `close`. */
export class Session extends EventEmitter {
  closing: Promise<void> | undefined;
  readonly place: Place;
  readonly client: Client;
  #store: QueueStore | undefined;
  #connecting: Promise<void> | undefined;
  #lastError: unknown;
  readonly #main: Line = { end: new WaitEnd(closedError()) };
  /** A worker's search for jobs, which also ends when it pauses or begins to close. */
  #fetching: Line = { end: new WaitEnd(closedError()) };

  /** @param isWorker a storage error does not reject a worker's calls: they wait until the storage works again */
  constructor(
    private readonly settings: ConnectionSettings,
    name: string,
    readonly isWorker: boolean,
  ) {
    super();
    [this.place, this.client] = Place.join(settings.location, name);
    this.ready().catch(() => undefined);
  }

  /** After a failure, the next call tries again. */
  ready(): Promise<void> {
    if (this.#connecting !== undefined) return this.#connecting;
    if (this.closing !== undefined) return Promise.reject(closedError());
    return (this.#connecting = this.#connect());
  }

  readonly call: QueueCall = (name, queue, ...args) => this.#callOn(this.#main, (call) => call(name, queue, ...args));

  /** Like {@link call}, but {@link stopFetching} ends a wait for the storage. */
  readonly fetch: QueueCall = (name, queue, ...args) =>
    this.#callOn(this.#fetching, (call) => call(name, queue, ...args));

  get isFetching(): boolean {
    return !this.#fetching.end.aborted;
  }

  stopFetching(): void {
    this.#fetching.end.end();
  }

  resumeFetching(): void {
    if (!this.isFetching && this.closing === undefined) this.#fetching = { end: new WaitEnd(closedError()) };
  }

  async waitForWork(queue: string, timeoutMs: number): Promise<void> {
    if (this.closing !== undefined) throw closedError();
    await this.#store?.waitForWork(queue, timeoutMs, this.#fetching.end);
  }

  async waitForEvents(queue: string, after: EventId, timeoutMs: number): Promise<void> {
    await this.#store?.waitForEvents(queue, after, timeoutMs, this.#main.end);
  }

  close(): Promise<void> {
    if (this.closing !== undefined) return this.closing;
    // Calls that wait for the store to open run first.
    const opened = this.#connecting?.catch(() => undefined) ?? Promise.resolve();
    this.closing = opened.then(() => this.place.leave(this.client)).finally(() => this.emit('close'));
    this.stopFetching();
    this.#main.end.end();
    return this.closing;
  }

  async #connect(): Promise<void> {
    try {
      this.#store = await this.place.store(this.settings.location, this.#main.end);
    } catch (error) {
      const { message } = error as Error;
      this.#connecting = undefined;
      if (message !== this.#lastError) this.#report(error as Error);
      this.#lastError = message;
      throw error;
    }
    this.emit('ready');
  }

  #callOn<Result>(line: Line, use: (call: QueueCall) => Promise<Result>): Promise<Result> {
    if (this.closing !== undefined) return Promise.reject(closedError());
    if (this.#store !== undefined) return use(this.#callOf(line, this.#store));
    const ready = this.isWorker ? this.#keepConnecting(line.end) : this.ready();
    return ready.then(() => use(this.#callOf(line, this.#store as QueueStore)));
  }

  #callOf(line: Line, store: QueueStore): QueueCall {
    return (line.call ??= store.client({
      limits: this.settings.limits,
      patience: this.isWorker ? { signal: line.end, onError: (error) => this.#report(error) } : undefined,
    }));
  }

  /** BullMQ would repeat a rejected take without a pause. */
  async #keepConnecting(end: WaitEnd): Promise<void> {
    for (let failures = 1; ; failures += 1) {
      try {
        // A closing worker waits for its take before it closes the session, so the take must end by itself.
        await (end === this.#main.end ? this.ready() : untilAborted(this.ready(), end));
        if (this.#store !== undefined) return;
      } catch {
        await systemClock.sleep(backoffMs(failures, OPEN_BACKOFF), end);
      }
      if (end.aborted) throw end.reason;
    }
  }

  #report(error: Error): void {
    if (this.closing === undefined && this.listenerCount('error') > 0) this.emit('error', error);
  }
}
