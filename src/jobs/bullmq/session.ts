import { EventEmitter } from 'node:events';
import { hostname } from 'node:os';
import {
  backoffMs,
  clearTimeout,
  setTimeout,
  systemClock,
  untilAborted,
  WaitEnd,
} from '../../foundation/common/async/index.js';
import {
  type CallerOptions,
  ErrorCode,
  errorMessage,
  InvalidValueError,
  MmmqError,
} from '../../foundation/core/index.js';
import { type Client, SharedConnection } from '../queues/connection/index.js';
import type {
  ConnectedClient,
  EventId,
  JobTransactions,
  KeepRule,
  QueueAccess,
  QueueCall,
  ClientLimits,
} from '../queues/model/index.js';
import {
  type CurrentTransaction,
  type MarkedTransaction,
  type OutboxTransaction,
  type RowWriter,
  SharedWrites,
} from '../../foundation/transactions/index.js';
import type { ConnectionSettings, Retention } from './connection.options.js';
import { SessionRetention, type WorkerRemoval } from './session-retention.js';

/** One for all sessions, because jobs keep the order of their calls across queues. */
const jobWrites = new SharedWrites();

const ADDRESS = `${hostname()}:${process.pid}`;
const OPEN_BACKOFF = { initialMs: 100, maxMs: 5_000 };
/** How long the calls of a worker that is closing wait for a storage that fails. */
const GIVE_UP_MS = 10_000;
/** BullMQ tries to fail a job whose completion was rejected. Calls are rejected for this long, so that it cannot. */
const REFUSE_MS = 1_000;

/** BullMQ recognizes a closed connection by this message. */
export function closedError(): Error {
  return new Error('Connection is closed.');
}

/** The calls of a session that end with one signal. */
interface CallScope {
  readonly end: WaitEnd;
  call?: QueueCall;
}

function newScope(): CallScope {
  return { end: new WaitEnd(closedError()) };
}

function hasTimedOut(error: unknown): boolean {
  const { code, cause } = error as { code?: unknown; cause?: unknown };
  return code === 'ETIMEDOUT' || (cause !== undefined && cause !== null && hasTimedOut(cause));
}

/** One BullMQ object's use of a store. It emits `ready`, `error` and `close`. */
export class Session extends EventEmitter {
  static #lastId = 0;

  closing: Promise<void> | undefined;
  readonly isWorker: boolean;
  readonly #connection: SharedConnection;
  readonly #member: Client;
  #client: ConnectedClient;
  #store: QueueAccess | undefined;
  #opening: Promise<QueueAccess> | undefined;
  #connecting: Promise<void> | undefined;
  #lastError: unknown;
  #transactionError: Error | undefined;
  readonly #end = new WaitEnd(closedError());
  #main: CallScope = newScope();
  /** A worker's search for jobs, which also ends when it pauses or begins to close. */
  #fetching: CallScope = newScope();
  /** It ends last, because a closing worker may still be storing its retention rules. */
  readonly #upkeep: CallScope = newScope();
  readonly #retention: SessionRetention;
  /** A worker's calls on the main scope that have not ended. */
  #openCalls = 0;
  /** Whether one of those has met a storage error since there were none. */
  #isHeld = false;
  #giveUpTimer: NodeJS.Timeout | undefined;

  /**
   * @param owner a storage error does not reject a worker's calls: they wait until the storage works again
   * @param isOnlyPaused whether a worker that has stopped fetching is known not to be closing
   * @param isRunning whether a worker fetches its jobs itself
   * @param removal a worker's own options
   */
  constructor(
    private readonly settings: ConnectionSettings,
    owner: Pick<ConnectedClient, 'queue' | 'name' | 'isWorker'>,
    private readonly isOnlyPaused: () => boolean = () => false,
    private readonly isRunning: () => boolean = () => false,
    removal: WorkerRemoval = {},
  ) {
    super();
    this.isWorker = owner.isWorker;
    this.#retention = new SessionRetention(this, settings, owner.queue, owner.isWorker ? removal : undefined);
    Session.#lastId += 1;
    this.#client = { ...owner, id: Session.#lastId, address: ADDRESS, connectedAtMs: Date.now() };
    [this.#connection, this.#member] = SharedConnection.join(settings.location);
    this.ready().catch(() => undefined);
  }

  /** After a failure, the next call tries again. */
  ready(): Promise<void> {
    if (this.#connecting !== undefined) return this.#connecting;
    if (this.closing !== undefined) return Promise.reject(closedError());
    this.#connecting = this.#connect();
    return this.#connecting;
  }

  readonly call: QueueCall = (name, queue, ...args) => {
    if (this.#main.end.aborted) return Promise.reject(closedError());
    const result = this.#callOn(this.#main, (call) => call(name, queue, ...args));
    if (this.isWorker) {
      this.#openCalls += 1;
      result.then(this.#onCallEnded, this.#onCallEnded);
    }
    return result;
  };

  /** Like {@link call}, but {@link stopFetching} ends a wait for the storage. */
  readonly fetch: QueueCall = (name, queue, ...args) =>
    this.#callOn(this.#fetching, (call) => call(name, queue, ...args));

  /** Like {@link call}, but the application's calls do not queue behind it. */
  readonly upkeep: QueueCall = (name, queue, ...args) =>
    this.#callOn(this.#upkeep, (call) => call(name, queue, ...args));

  /** Call before a job is finished. */
  onFinishing(option: keyof Retention): void {
    this.#retention.onFinishing(option);
  }

  get isFetching(): boolean {
    return !this.#fetching.end.aborted;
  }

  stopFetching(): void {
    this.#fetching.end.end();
    this.#considerGivingUp();
  }

  resumeFetching(): void {
    if (!this.isFetching && this.closing === undefined) this.#fetching = newScope();
  }

  async waitForWork(queue: string, timeoutMs: number): Promise<void> {
    if (this.closing !== undefined) throw closedError();
    await this.#store?.waitForWork(queue, timeoutMs, this.#fetching.end);
  }

  async waitForEvents(queue: string, after: EventId, timeoutMs: number): Promise<void> {
    await this.#store?.waitForEvents(queue, after, timeoutMs, this.#end);
  }

  /** The clients of all processes. */
  async clients(): Promise<ConnectedClient[]> {
    await this.ready();
    return (this.#store as QueueAccess).clients();
  }

  get limits(): ClientLimits {
    return { ...this.settings.limits, ages: this.#retention.ages };
  }

  keepRule(option: keyof Retention): KeepRule {
    return this.#retention.keepRule(option);
  }

  get currentTransaction(): CurrentTransaction | undefined {
    return this.settings.currentTransaction;
  }

  /** Whether {@link mark} accepts a transaction. */
  get canJoin(): boolean {
    return this.isOnPostgres || 'memory' in this.settings.location;
  }

  get isOnPostgres(): boolean {
    return 'postgres' in this.settings.location;
  }

  get caller(): CallerOptions | undefined {
    return this.settings.caller;
  }

  /**
   * Ties a call to the transaction that is open now, so it must come before the call's first `await`.
   * @returns undefined for `{ memory }`, which ignores transactions
   */
  mark(transaction: OutboxTransaction): MarkedTransaction | undefined {
    return this.#writesIn(transaction) ? jobWrites.markAlone(transaction) : undefined;
  }

  /** Like {@link mark}, for a call that adds once. It can share its statements with other such calls. */
  markShared(transaction: OutboxTransaction): RowWriter | undefined {
    return this.#writesIn(transaction) ? jobWrites.join(transaction) : undefined;
  }

  #writesIn(transaction: OutboxTransaction): boolean {
    const { location } = this.settings;
    if ('memory' in location) return false;
    if (!('postgres' in location))
      throw new MmmqError(
        ErrorCode.INVALID_VALUE,
        `a transaction needs the connection { postgres }, in its own database, but these jobs use ` +
          `${'dir' in location ? '{ dir }, a directory' : '{ url }'}, so nothing was stored; under MmmqModule, a ` +
          'plain add can join through the option stagingTable',
      );
    if (this.closing !== undefined) throw closedError();
    if (typeof transaction?.query !== 'function')
      throw new InvalidValueError('the transaction', undefined, 'must come from an adapter such as pgTransaction');
    return true;
  }

  /** Only for a transaction that {@link mark} has accepted. */
  async transactions(): Promise<JobTransactions> {
    const store = this.#store ?? (await this.#openInTransaction());
    return store.transactions as JobTransactions;
  }

  /**
   * Transactions that wait here may hold all connections of a pooler. After one timeout, they are therefore rejected
   * immediately, until the next attempt to open has ended.
   */
  async #openInTransaction(): Promise<QueueAccess> {
    if (this.#transactionError !== undefined) throw this.#transactionError;
    try {
      return (await this.#open()) as QueueAccess;
    } catch (cause) {
      if (!hasTimedOut(cause)) throw cause;
      const remedy =
        'behind a pooler, transactions may hold all connections, so await waitUntilReady() before the first';
      const error = new MmmqError(ErrorCode.IO, `the queue is not open yet; ${remedy}: ${errorMessage(cause)}`, {
        cause,
      });
      if (this.#transactionError === undefined) {
        this.#transactionError = error;
        const forget = (): void => (this.#transactionError = undefined);
        const retry = (): Promise<void> => this.ready();
        // The attempt that has just failed may not have been forgotten yet.
        void retry().catch(retry).then(forget, forget);
      }
      throw error;
    }
  }

  async rename(name: string): Promise<void> {
    const former = this.#client;
    this.#client = { ...former, name };
    if (this.#store === undefined || this.closing !== undefined) return;
    // A store that cannot be reached gets the name later.
    await Promise.allSettled([this.#store.disconnect(former), this.#store.connect(this.#client, this.#end)]);
  }

  close(): Promise<void> {
    if (this.closing !== undefined) return this.closing;
    // Calls that wait for the store to open run first.
    const opened = this.#connecting?.catch(() => undefined) ?? Promise.resolve();
    const upkeepEnded = this.#retention.stop().then(() => this.#upkeep.end.end());
    this.closing = Promise.all([opened, upkeepEnded])
      .then(() => this.#store?.disconnect(this.#client))
      .then(() => this.#connection.leave(this.#member))
      .finally(() => this.emit('close'));
    this.stopFetching();
    clearTimeout(this.#giveUpTimer);
    this.#main.end.end();
    this.#end.end();
    return this.closing;
  }

  async #connect(): Promise<void> {
    try {
      if (this.#store === undefined) {
        this.#opening = this.#connection.store(this.settings.location, this.#end);
        this.#store = await this.#opening;
      }
      await this.#store.connect(this.#client, this.#end).catch((error: unknown) => {
        // The calls that wait for this still get their chance.
        if (this.closing === undefined) throw error;
      });
    } catch (error) {
      const { message } = error as Error;
      this.#connecting = undefined;
      if (message !== this.#lastError) this.#report(error as Error);
      this.#lastError = message;
      throw error;
    }
    if (this.closing === undefined) this.#retention.start(this.#connection);
    this.emit('ready');
  }

  #callOn<Result>(scope: CallScope, use: (call: QueueCall) => Promise<Result>): Promise<Result> {
    const isClosed = scope === this.#upkeep ? scope.end.aborted : this.closing !== undefined;
    if (isClosed) return Promise.reject(closedError());
    if (this.#store !== undefined) return use(this.#callOf(scope, this.#store));
    const opened = this.isWorker ? this.#keepConnecting(scope.end) : this.#open();
    return opened.then(() => use(this.#callOf(scope, this.#store as QueueAccess)));
  }

  /** A call needs only the store. It reports a server that cannot be reached by itself. */
  #open(): Promise<unknown> {
    this.ready().catch(() => undefined);
    return this.#opening as Promise<QueueAccess>;
  }

  #callOf(scope: CallScope, store: QueueAccess): QueueCall {
    const onError = (error: Error): void => {
      // The worker's own calls report the same outage.
      if (scope === this.#upkeep) return;
      this.#isHeld ||= scope === this.#main;
      this.#considerGivingUp();
      this.#report(error);
    };
    scope.call ??= store.client({
      limits: this.limits,
      waitsForWork: this.isRunning,
      storageRetry: this.isWorker ? { signal: scope.end, onError } : undefined,
    });
    return scope.call;
  }

  /** BullMQ would repeat a rejected take without a pause, so a worker's call waits here until the store opens. */
  async #keepConnecting(end: WaitEnd): Promise<void> {
    for (let failures = 1; this.#store === undefined; failures += 1) {
      try {
        // A closing worker waits for its take before it closes the session, so the take must end by itself.
        await (end === this.#main.end ? this.#open() : untilAborted(this.#open(), end));
        if (this.#store !== undefined) return;
      } catch {
        await systemClock.sleep(backoffMs(failures, OPEN_BACKOFF), end);
      }
      if (end.aborted) throw end.reason;
    }
  }

  readonly #onCallEnded = (): void => {
    this.#openCalls -= 1;
    if (this.#openCalls > 0 || !this.#isHeld) return;
    this.#isHeld = false;
    if (this.#main.end.aborted) return;
    clearTimeout(this.#giveUpTimer);
    this.#giveUpTimer = undefined;
  };

  /**
   * A worker closes its session only after its jobs have finished, which they cannot while the storage fails. Its jobs
   * then stall instead. A paused worker keeps waiting. If it closes later, it stops fetching again.
   */
  #considerGivingUp(): void {
    if (this.isFetching || !this.#isHeld || this.closing !== undefined) return;
    this.#giveUpTimer ??= setTimeout(() => {
      this.#giveUpTimer = undefined;
      if (this.isFetching || this.isOnlyPaused()) return;
      this.#giveUpTimer = setTimeout(() => {
        this.#main = newScope();
        this.#giveUpTimer = undefined;
      }, REFUSE_MS).unref();
      this.#main.end.end();
    }, GIVE_UP_MS);
  }

  #report(error: Error): void {
    if (this.closing === undefined && this.listenerCount('error') > 0) this.emit('error', error);
  }
}
