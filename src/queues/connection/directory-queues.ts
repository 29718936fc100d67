import {
  backoffMs,
  keptAlive,
  pauseInBackground,
  untilAborted,
  WaitEnd,
  type WaitSignal,
} from '../../common/async/index.js';
import { OwnerLink } from '../../common/socket/index.js';
import { ErrorCode, errorMessage, MmmqError, type QueueLogger } from '../../core/index.js';
import type { ClientOptions, ConnectedClient, EventId, QueueAccess, QueueCall } from '../model/index.js';
import { type QueueTransport, RemoteQueues, TransportError } from '../protocol/index.js';
import type { QueueStore } from '../store/index.js';
import { DirectoryOwner, either } from './directory-owner.js';
import { elect, type ElectionOptions } from './election.js';
import type { DirectoryLocation } from './location.js';
import { OwnerThreads } from './owner-threads.js';
import { isHeapFailure, RecentHeapFailure } from './recent-heap-failure.js';

/** How long a producer's call waits for the next owner, however short `lockWaitMs` is. */
const TAKEOVER_MS = 30_000;
/** Receipts expire, and a repeat must still find that of its call. So a call is repeated for at most this long. */
const MAX_RETRY_MS = 300_000;
const ELECTION_BACKOFF = { initialMs: 100, maxMs: 2_000 };
/** Ends a worker's call that the store had held. It has changed nothing, so it goes to the next owner. */
const HANDED_OVER = new MmmqError(ErrorCode.CLOSED, 'the job queues were handed over');

export interface DirectoryOptions extends DirectoryLocation {
  readonly logger: QueueLogger;
  /** Give the same one to each attempt to open a directory. */
  readonly heapFailure?: RecentHeapFailure;
  /** Ends the first wait for an owner. */
  readonly signal: WaitSignal;
  /** Called if there is such a wait. */
  onWait(): void;
  /** False while a connection of this process has `serve: false`. */
  mayServe(): boolean;
}

type Route = DirectoryOwner | OwnerLink;

/**
 * The job queues of a directory that several processes share. Calls go straight to the store while this thread owns
 * the directory, and otherwise to the owner's socket. That owner may be another thread of this process. When the owner
 * ends, the processes elect the next one.
 */
export class DirectoryQueues implements QueueAccess {
  readonly #end = new WaitEnd(new MmmqError(ErrorCode.CLOSED, 'the job queues are closed'));
  readonly #clients = new Set<ConnectedClient>();
  /** Undefined between two owners. */
  #route: Route | undefined;
  /** The same as the route while this process is the owner. */
  #owner: DirectoryOwner | undefined;
  /** The current step towards the next route. It rejects if an election fails. */
  #change: Promise<void> = Promise.resolve();
  /** Never rejects. */
  #changes: Promise<void> = Promise.resolve();
  /** The end of this thread's last store. Never rejects. */
  #handedOver: Promise<void> = Promise.resolve();
  /** Why the current election has found no owner yet. */
  #obstacle: string | undefined;
  /** Whether it waits for a live owner to read the log. */
  #isOwnerOpening = false;
  #lazyRemote: RemoteQueues | undefined;
  readonly #threads: OwnerThreads;

  private constructor(private readonly options: DirectoryOptions & { readonly heapFailure: RecentHeapFailure }) {
    this.#threads = new OwnerThreads(options);
  }

  static async open(options: DirectoryOptions): Promise<DirectoryQueues> {
    const queues = new DirectoryQueues({ heapFailure: new RecentHeapFailure(), ...options });
    const elected = queues.#elect({ ...options, waitMs: options.lockWaitMs, isFirst: true });
    const route = elected.catch(async (error: unknown) => {
      await queues.#threads.close(false);
      throw error;
    });
    // An election does not keep the process alive, but a caller that waits for one must.
    queues.#use(await keptAlive(route));
    return queues;
  }

  /** Defined while this thread owns the directory. */
  get store(): QueueStore | undefined {
    return this.#owner?.store;
  }

  client(options: ClientOptions): QueueCall {
    if (options.isRemote === true || options.callId !== undefined || options.mayUse !== undefined)
      return this.#servedClient(options);
    // A store that has moved must not stay in this heap.
    const direct = new WeakMap<DirectoryOwner, QueueCall>();
    let remote: QueueCall | undefined;
    /** The calls in flight to another process. */
    let sentCount = 0;
    /** The calls that wait for those, to keep the order. */
    const waiting: (() => void)[] = [];
    const onSettled = (): void => {
      sentCount -= 1;
      if (sentCount > 0) return;
      for (const resume of waiting.splice(0)) resume();
    };
    const call: QueueCall = (name, queue, ...args) => {
      const owner = this.#owner;
      if (owner !== undefined && sentCount === 0) {
        if (!direct.has(owner)) direct.set(owner, directCall(owner, options, call));
        return (direct.get(owner) as QueueCall)(name, queue, ...args);
      }
      if (owner !== undefined || waiting.length > 0)
        return new Promise((resolve) => waiting.push(() => resolve(call(name, queue, ...args))));
      remote ??= this.#remote.client(options);
      const result = remote(name, queue, ...args);
      sentCount += 1;
      result.then(onSettled, onSettled);
      return result;
    };
    return call;
  }

  waitForWork(queue: string, timeoutMs: number, signal: WaitSignal): Promise<void> {
    return this.#wait(signal, (access, end) => access.waitForWork(queue, timeoutMs, end));
  }

  waitForEvents(queue: string, after: EventId, timeoutMs: number, signal: WaitSignal): Promise<void> {
    return this.#wait(signal, (access, end) => access.waitForEvents(queue, after, timeoutMs, end));
  }

  connect(client: ConnectedClient, signal?: WaitSignal): Promise<void> {
    this.#clients.add(client);
    // The thread cannot see that the new client has `serve: false`.
    if (!this.options.mayServe()) void this.#threads.close(true);
    return this.#access.connect(client, signal);
  }

  async disconnect(client: ConnectedClient): Promise<void> {
    this.#clients.delete(client);
    const { queue, isWorker } = client;
    const wasLastWorker = isWorker && ![...this.#clients].some((each) => each.isWorker && each.queue === queue);
    await Promise.all([this.#access.disconnect(client), wasLastWorker && this.#onWorkersClosed(queue)]);
  }

  clients(): Promise<ConnectedClient[]> {
    return this.#access.clients();
  }

  async close(): Promise<void> {
    // Calls in flight may still need a takeover.
    await this.#lazyRemote?.close();
    this.#end.end();
    await keptAlive(this.#changes);
    const route = this.#route;
    this.#route = undefined;
    try {
      await route?.close(false);
    } finally {
      await keptAlive(this.#threads.close(false));
    }
  }

  async #onWorkersClosed(queue: string): Promise<void> {
    if (this.store !== undefined) return this.store.onWorkersClosed(queue);
    // During a move, the thread must get the locks first.
    await keptAlive(this.#handedOver.then(() => this.#threads.onWorkersClosed(queue)));
  }

  /**
   * A broker's call for another machine needs the store itself, which checks its receipt and its access. The broker
   * holds the lock, so the store is missing only while it opens.
   */
  #servedClient(options: ClientOptions): QueueCall {
    let direct: { readonly store: QueueStore; readonly call: QueueCall } | undefined;
    return (name, queue, ...args) => {
      const { store } = this;
      if (store === undefined)
        return Promise.reject(new MmmqError(ErrorCode.CLOSED, 'the job queues are being opened; retry later'));
      if (direct?.store !== store) direct = { store, call: store.client(options) };
      return direct.call(name, queue, ...args);
    };
  }

  get #access(): QueueAccess {
    return this.store ?? this.#remote;
  }

  get #remote(): RemoteQueues {
    if (this.#lazyRemote !== undefined) return this.#lazyRemote;
    const describe = (): string => this.#describe();
    const transport: QueueTransport = {
      get description() {
        return describe();
      },
      send: (request, signal) => this.#send(request, signal),
      isServerOpening: () => (this.#route instanceof OwnerLink ? this.#route.isOpening : this.#isOwnerOpening),
      close: () => undefined,
    };
    const retryForMs = Math.min(Math.max(this.options.lockWaitMs, TAKEOVER_MS), MAX_RETRY_MS);
    this.#lazyRemote = new RemoteQueues(transport, { retryForMs });
    return this.#lazyRemote;
  }

  /** For errors, which must say what a call has waited for. */
  #describe(): string {
    const route = this.#route;
    const detail = route instanceof OwnerLink ? `owned by process ${route.pid}` : this.#obstacle;
    return `the job queues in ${this.options.dir}${detail === undefined ? '' : ` (${detail})`}`;
  }

  /** If the store is handed over, a wait there ends, and its caller checks again. */
  #wait(signal: WaitSignal, wait: (access: QueueAccess, end: WaitSignal) => Promise<void>): Promise<void> {
    const owner = this.#owner;
    if (owner === undefined) return wait(this.#remote, signal);
    const { end, unlink } = either(signal, owner.end);
    return wait(owner.store, end).finally(unlink);
  }

  /** Repeats the request at each new owner, so that a takeover is no failure. */
  async #send(request: string, signal: WaitSignal): Promise<string> {
    let mayHaveRun = false;
    const fail = (error: unknown): never => {
      // Other errors are repeated, and count as a request that may have run.
      throw isHeapFailure(error) && !mayHaveRun ? new TransportError(error.code, error.message, 'permanent') : error;
    };
    while (!signal.aborted && !this.#end.aborted) {
      const route = this.#route;
      if (route === undefined) await untilAborted(this.#change, signal).catch(fail);
      else {
        mayHaveRun = true;
        const response = await route.send(request, signal);
        if (response !== undefined) return response;
        if (!signal.aborted && this.#route === route) this.#replace();
      }
    }
    throw signal.aborted ? signal.reason : this.#end.reason;
  }

  #use(route: Route): void {
    this.#route = route;
    this.#obstacle = undefined;
    if (route instanceof OwnerLink) {
      const onEnded = (): void => {
        if (this.#route === route) this.#replace();
      };
      void route.ended.then(onEnded);
      // The new owner does not know this process's clients yet.
      for (const client of this.#clients) this.#remote.connect(client, this.#end).catch(() => undefined);
      return;
    }
    this.#owner = route;
    for (const client of this.#clients) {
      void route.store.connect(client);
      void this.#lazyRemote?.disconnect(client);
    }
  }

  /** Gives the current route up, and elects until there is another. Idle processes take part too. */
  #replace(): void {
    if (this.#end.aborted) return;
    const owner = this.#owner;
    this.#route = undefined;
    this.#owner = undefined;
    if (owner !== undefined) this.#handedOver = this.#handOver(owner);
    this.#changes = this.#findRoute(this.#handedOver);
  }

  async #handOver(owner: DirectoryOwner): Promise<void> {
    const { logger, dir } = this.options;
    const ownLocks = await owner.close(true).catch((error: unknown) => {
      logger.error(`cannot close the job queues in ${dir}: ${errorMessage(error)}`);
      return [];
    });
    if (!this.#end.aborted) this.#threads.takeOver(ownLocks);
  }

  #elect(options: Pick<ElectionOptions, 'waitMs' | 'isFirst' | 'signal' | 'onWait'>): Promise<Route> {
    return elect({
      ...this.options,
      ...options,
      threads: this.#threads,
      onUnwanted: () => this.#replace(),
      onOpening: (isOpening) => (this.#isOwnerOpening = isOpening),
    });
  }

  async #findRoute(closed: Promise<void>): Promise<void> {
    const step = async (before: Promise<void>): Promise<void> => {
      await before;
      if (this.#end.aborted) return;
      const onWait = (reason: string): void => {
        this.#obstacle = reason;
      };
      const route = await this.#elect({ onWait, waitMs: Infinity, isFirst: false, signal: this.#end });
      this.#use(route);
    };
    for (let failures = 0; ; failures += 1) {
      const before = failures === 0 ? closed : this.#pauseAfter(failures);
      this.#change = step(before);
      try {
        return await this.#change;
      } catch (error) {
        // The requests that wait are rejected with it.
        this.#obstacle = errorMessage(error);
      }
    }
  }

  #pauseAfter(failures: number): Promise<void> {
    return untilAborted(pauseInBackground(backoffMs(failures, ELECTION_BACKOFF)), this.#end);
  }
}

function directCall(owner: DirectoryOwner, options: ClientOptions, again: QueueCall): QueueCall {
  const { storageRetry } = options;
  if (storageRetry === undefined) return owner.client(options);
  const { end: signal } = either(storageRetry.signal, owner.end, HANDED_OVER);
  const call = owner.client({
    ...options,
    storageRetry: { signal, onError: (error) => storageRetry.onError(error) },
  });
  return (name, queue, ...args) =>
    call(name, queue, ...args).catch((error: unknown) => {
      if (error !== HANDED_OVER) throw error;
      if (storageRetry.signal.aborted) throw storageRetry.signal.reason;
      return again(name, queue, ...args);
    });
}
