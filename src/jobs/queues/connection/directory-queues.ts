import { ignore, keptAlive, untilAborted, WaitEnd, type WaitSignal } from '../../../foundation/common/async/index.js';
import { ensureDirectory, NodeFileSystem } from '../../../foundation/common/file-system/index.js';
import { ErrorCode, MmmqError, type QueueLogger } from '../../../foundation/core/index.js';
import { type Participant, RealDirectory, Route } from '../../../engines/ownership/index.js';
import type { ClientOptions, ConnectedClient, EventId, QueueAccess, QueueCall } from '../model/index.js';
import { type QueueTransport, RemoteQueues, TransportError } from '../protocol/index.js';
import type { QueueStore } from '../store/index.js';
import { either, guestTopicsOf, JobsService } from './jobs-service.js';
import type { DirectoryLocation } from './location.js';
import { OwnerThreads, PROCESS_KEY } from './owner-threads.js';
import { isHeapFailure, RecentHeapFailure } from './recent-heap-failure.js';
import { withDirectoryRemedy } from './unusable-directory.js';

/** How long a producer's call waits for the next owner, however short `lockWaitMs` is. */
const TAKEOVER_MS = 30_000;
/**
 * The owner recognizes a repeated call by the receipt that it has stored for it. Receipts expire, and a later repeat
 * would run twice. So a call is repeated for at most this long.
 */
const MAX_RETRY_MS = 300_000;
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

/**
 * The job queues of a directory that several processes share. Calls go straight to the store while this thread owns
 * the directory, and otherwise to the owner's socket. That owner may be another thread of this process. While its
 * `Route` has no owner, calls wait.
 */
export class DirectoryQueues implements QueueAccess {
  readonly #end = new WaitEnd(new MmmqError(ErrorCode.CLOSED, 'the job queues are closed'));
  readonly #clients = new Set<ConnectedClient>();
  readonly #route: Route<JobsService>;
  /** Pending while this thread's last store closes. */
  #handover: { readonly ended: Promise<void>; end(): void } | undefined;
  /** The store that was here at `close`. It rejects a late call immediately. Over a socket, it would be repeated. */
  #closedService: JobsService | undefined;
  #lazyRemote: RemoteQueues | undefined;
  readonly #threads: OwnerThreads;

  private constructor(private readonly options: DirectoryOptions & { readonly heapFailure: RecentHeapFailure }) {
    this.#threads = new OwnerThreads(options);
    this.#route = new Route(this.#participant(), this.#end.reason);
  }

  static async open(options: DirectoryOptions): Promise<DirectoryQueues> {
    const queues = new DirectoryQueues({ heapFailure: new RecentHeapFailure(), ...options });
    await queues.#route.open(options.lockWaitMs, options.signal).catch(async (error: unknown) => {
      await keptAlive(queues.#threads.close(false));
      throw error;
    });
    return queues;
  }

  /** Defined while this thread owns the directory. */
  get store(): QueueStore | undefined {
    return this.#service?.store;
  }

  client(options: ClientOptions): QueueCall {
    if (options.isRemote === true || options.callId !== undefined || options.mayUse !== undefined)
      return this.#servedClient(options);
    // A store that has moved must not stay in this heap.
    const direct = new WeakMap<JobsService, QueueCall>();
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
      const owner = this.#service;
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
    // With a client that has `serve: false`, this process must not own the directory. Its thread cannot see that.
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
    this.#closedService = this.#service;
    try {
      await this.#route.close(false);
    } finally {
      this.#handover?.end();
      await keptAlive(this.#threads.close(false));
    }
  }

  async #onWorkersClosed(queue: string): Promise<void> {
    if (this.store !== undefined) return this.store.onWorkersClosed(queue);
    // During a move, the thread must get the locks first.
    await keptAlive(Promise.resolve(this.#handover?.ended).then(() => this.#threads.onWorkersClosed(queue)));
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

  get #service(): JobsService | undefined {
    return this.#route.service ?? this.#closedService;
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
      isServerOpening: () => this.#route.isOwnerOpening,
      close: () => undefined,
    };
    const retryForMs = Math.min(Math.max(this.options.lockWaitMs, TAKEOVER_MS), MAX_RETRY_MS);
    this.#lazyRemote = new RemoteQueues(transport, { retryForMs });
    return this.#lazyRemote;
  }

  /** For errors, which must say what a call has waited for. */
  #describe(): string {
    const { link, obstacle } = this.#route;
    const detail = link === undefined ? obstacle?.reason : `owned by process ${link.pid}`;
    return `the job queues in ${this.options.dir}${detail === undefined ? '' : ` (${detail})`}`;
  }

  /** If the store is handed over, a wait there ends, and its caller checks again. */
  #wait(signal: WaitSignal, wait: (access: QueueAccess, end: WaitSignal) => Promise<void>): Promise<void> {
    const owner = this.#service;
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
      const { link, service } = this.#route;
      const way = link ?? service;
      if (way === undefined) await untilAborted(this.#route.nextWay(), signal).catch(fail);
      else {
        mayHaveRun = true;
        const response = await way.send(request, signal);
        if (response !== undefined) return response;
        if (!signal.aborted && link !== undefined) this.#route.abandon(link);
      }
    }
    throw signal.aborted ? signal.reason : this.#end.reason;
  }

  #participant(): Participant<JobsService> {
    const { dir, logger, heapFailure, mayServe, onWait, deferIndexSync } = this.options;
    const fileSystem = new NodeFileSystem();
    const onFailure = (error: unknown): void => {
      heapFailure.note(error);
      // A thread may have been started to take the store over. Its claim would keep every process from the directory.
      void this.#threads.close(true);
    };
    return {
      name: 'jobs',
      port: new RealDirectory(fileSystem, dir),
      logger,
      role: () => (mayServe() ? 'jobs' : 'client'),
      prepare: async (isFirst) =>
        isFirst ? ensureDirectory(fileSystem, dir, 'private') : void (await fileSystem.list(dir)),
      explainFailure: (error, isFirst) => withDirectoryRemedy(error, dir, isFirst),
      onWait,
      processKey: PROCESS_KEY,
      knownFailure: () => heapFailure.error,
      newService: (directory) => new JobsService(directory, { logger, onFailure, deferIndexSync }),
      newGuestTopics: (directory) => guestTopicsOf(directory, logger),
      startThread: () => this.#threads.start(),
      onLink: () => {
        heapFailure.forget();
        // The new owner does not know this process's clients yet.
        for (const client of this.#clients) this.#remote.connect(client, this.#end).catch(ignore);
      },
      onServing: ({ store }) => {
        for (const client of this.#clients) {
          void store.connect(client);
          void this.#lazyRemote?.disconnect(client);
        }
      },
      onLost: (dismissal) => dismissal !== undefined && this.#beginHandover(),
      onReleased: ({ ownLocks }) => {
        this.#threads.takeOver(ownLocks);
        this.#handover?.end();
      },
    };
  }

  #beginHandover(): void {
    const { promise: ended, resolve: end } = Promise.withResolvers<void>();
    this.#handover = { ended, end };
  }
}

function directCall(owner: JobsService, options: ClientOptions, again: QueueCall): QueueCall {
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
