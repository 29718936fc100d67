import type { WaitSignal } from '../../../foundation/common/async/index.js';
import type { StagingTransaction } from '../../../foundation/core/index.js';
import type { MarkedTransaction, RowWriter } from '../../../foundation/transactions/index.js';
import type { ArgumentsOf, OperationName, ResultOf } from './operations.js';
import type { EventId, StoredCompletion } from './rules/index.js';
import type { Allowance, ClientLimits } from './state/index.js';
import type { StorageRetry } from './storage-call.js';

/** Identifies a call, so that its repeat gets the first result. */
export interface CallId {
  /** Unique among all clients that the log has ever had. */
  readonly client: string;
  /** Each new call of the client has a higher number. */
  readonly seq: number;
  /** The client will not repeat any call with a lower number. */
  readonly floor: number;
  /** Whether another copy of the call may still be on its way. */
  readonly isRepeat?: boolean | undefined;
}

/** The settings of one connection. Connections with different settings share a store. */
export interface ClientOptions {
  readonly limits: ClientLimits;
  /** Set for a worker. */
  readonly storageRetry?: StorageRetry | undefined;
  /**
   * Whether the client calls `waitForWork` after a take that found no job. If so, the take may miss a job that is just
   * arriving, because the wait finds it.
   */
  readonly waitsForWork?: (() => boolean) | undefined;
  /** Whether the client may outlive the store's process. Its locks then survive a restart of the store. */
  readonly isRemote?: boolean | undefined;
  /** Called once for each call, when the call is made. Only a store uses it. */
  readonly callId?: (() => CallId) | undefined;
  /** Called once for each call, like `callId`. It bounds the memory of the call's result. */
  readonly allowance?: (() => Allowance) | undefined;
  /**
   * Whether the client may use a queue. A call is rejected if it would remove jobs of a forbidden queue through a flow.
   * Only a store uses it.
   */
  readonly mayUse?: ((queue: string) => boolean) | undefined;
}

/** Runs the named operation on a queue. It resolves when its changes, and all that it has seen, are durable. */
export type QueueCall = <Name extends OperationName>(
  name: Name,
  queue: string,
  ...args: ArgumentsOf<Name>
) => Promise<ResultOf<Name>>;

/** A queue, worker or other object of BullMQ, as lists of clients show it. */
export interface ConnectedClient {
  /** Unique within its process. */
  readonly id: number;
  /** The machine and the process. */
  readonly address: string;
  /** With the prefix, as in `bull:mail`. */
  readonly queue: string;
  /** The name that it would have on Redis. */
  readonly name: string;
  readonly isWorker: boolean;
  readonly connectedAtMs: number;
}

/** The attempt of an active job. */
export interface AttemptId {
  readonly queue: string;
  readonly id: string;
  readonly token: string;
  readonly attemptsStarted: number;
}

/** Writes that commit or roll back with the application's own transaction. */
export interface JobTransactions {
  /** Like a client of the store, but only for `addJobs` and `addFlow`. A job without an id gets a UUID. */
  client(transaction: RowWriter, limits: ClientLimits): QueueCall;
  complete(transaction: MarkedTransaction, attempt: AttemptId, completion: StoredCompletion): Promise<void>;
  /** Whether this open transaction has added a child of the job. */
  hasAddedChild(transaction: StagingTransaction, queue: string, id: string): Promise<boolean>;
}

/** All job queues of one location, whether their store is in this process or in another. */
export interface QueueAccess {
  /** Only on PostgreSQL. */
  readonly transactions?: JobTransactions;
  /** The calls of one client run in order. */
  client(options: ClientOptions): QueueCall;
  /** Resolves when a take is worth trying, after the timeout at the latest, or when the signal aborts. */
  waitForWork(queue: string, timeoutMs: number, signal: WaitSignal): Promise<void>;
  /** Like {@link waitForWork}, for a read of events. */
  waitForEvents(queue: string, after: EventId, timeoutMs: number, signal: WaitSignal): Promise<void>;
  /**
   * Adds a client to the list. It stays there until {@link disconnect}, even if this rejects.
   * @param signal ends the wait for a store that cannot be reached
   */
  connect(client: ConnectedClient, signal?: WaitSignal): Promise<void>;
  /** Never rejects. @param client the object that was connected */
  disconnect(client: ConnectedClient): Promise<void>;
  clients(): Promise<ConnectedClient[]>;
  /** Waits for the calls in flight. Abort the `storageRetry` signals of all workers first. */
  close(): Promise<void>;
}
