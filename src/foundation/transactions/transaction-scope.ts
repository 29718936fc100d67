import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
// Unlike the global, this keeps running under Jest's fake timers.
import { setImmediate } from 'node:timers/promises';
import { serverErrorOf } from '../common/postgres/database-errors.js';
import { ErrorCode, MmmqError, type StagingTransaction } from '../core/index.js';
import { identityOf } from './current-transaction.js';
import { warnOfCallAfterInnerCommit } from './discard-warnings.js';
import { isOwnError } from './error-causes.js';
import { HeldCalls, type HeldPlace, type Hold } from './held-calls.js';
import type { FailedStatement } from './own-statements.js';
import { keepUntilSettled, ScopeConnection } from './scope-connection.js';
import type { OutboxTransaction } from './transaction.port.js';
import { ignoreIfUnhandled, reportIfUnhandled } from './unhandled-rejections.js';

/** Who has opened a scope. That decides where a call gets its handle. */
export type ScopeSource =
  | { readonly kind: 'client' }
  | { readonly kind: 'withTransaction'; readonly transaction: StagingTransaction }
  | {
      readonly kind: 'inbox';
      readonly transaction: StagingTransaction;
      readonly calls: { mayJoin(): boolean; onAwaitedJob(): void };
    }
  | {
      readonly kind: 'trackTransactions';
      /** Reads while the library shows the client of the ended transaction again. */
      readonly withClient?: (<Result>(scope: TransactionScope, read: () => Result) => Result) | undefined;
      /** Known before any call has got a handle, and only for TypeORM. */
      readonly identity?: () => unknown;
    };

/** `committing`: the work and its calls have succeeded, and the outcome is not known yet. */
type Phase = 'open' | 'committing' | 'committed' | 'rolled back';

/** The transaction in which code has started. */
export interface ScopeContext {
  scope: TransactionScope | undefined;
  /** Set for code that the library runs around the work, such as TypeORM's `afterTransactionCommit`. */
  readonly isHook?: boolean;
  /** Set for a topic's schema. A shared write waits for it, so its own calls cannot wait for that write. */
  readonly isSchema?: boolean;
  /** Set until the transaction opens. If a tracked client opens it, that passes its handle and adds no second scope. */
  shareHandle?: ((handle: StagingTransaction) => void) | undefined;
  /** Set for the events of a connection, which have no scope. */
  readonly opener?: ConnectionOpener;
}

/** The code that has made the pool open a connection. */
export interface ConnectionOpener {
  readonly context: AsyncResource;
  readonly scope: TransactionScope | undefined;
  readonly hasOptedOut: boolean;
}

/** The writes that have succeeded in a scope. */
export interface FinishedWrites {
  /** @param hasReceipt whether the write has left a value in the transaction, which must still be there */
  add(id: string, hasReceipt: boolean): void;
  /** Whether one ran inside a savepoint that was opened after its call began, and was rolled back with that. */
  isAnyUndone(transaction: StagingTransaction): Promise<boolean>;
}

const UNDONE = 'the rollback of a nested transaction has undone an event or a job of the outer one';

const CONTEXTS: unique symbol = Symbol.for('mmmq.transaction-scopes');
/** Shared by both builds, because the application may open a scope with the other one. */
const shared = globalThis as { [CONTEXTS]?: AsyncLocalStorage<ScopeContext | undefined> };

export function scopeContext(): ScopeContext | undefined {
  return shared[CONTEXTS]?.getStore();
}

export function inScopeContext<Result>(context: ScopeContext | undefined, work: () => Result): Result {
  shared[CONTEXTS] ??= new AsyncLocalStorage();
  return shared[CONTEXTS].run(context, work);
}

/** One transaction or savepoint of the application: the calls that are in progress in it, and how it has ended. */
export class TransactionScope {
  /** Set inside a transaction of a tracked client. */
  clientHandle: StagingTransaction | undefined;
  /** The handle that a call has got from `currentTransaction`. */
  currentHandle: StagingTransaction | undefined;
  hasJoinedCalls = false;
  /** Set if the library has begun to roll back, which it reports only after its hooks. */
  isRollingBack = false;
  /** Set by the first write. */
  finishedWrites: FinishedWrites | undefined;
  /** The handle with which {@link finishedWrites} are checked before the commit. */
  #checkedHandle: StagingTransaction | undefined;
  #phase: Phase = 'open';
  #hasWorkEnded = false;
  #hasCallAfterInnerCommit = false;
  #failure: { readonly error: unknown; readonly isThrown?: boolean } | undefined;
  #workContext: AsyncResource | undefined;
  readonly #calls = new Set<Promise<unknown>>();
  readonly #writesBesideHooks: FinishedWrites[] = [];
  readonly #endListeners: (() => void)[] = [];
  readonly #connection: ScopeConnection;
  /** The scope in which a `withTransaction` was called. It may be in the same transaction. */
  readonly #around: TransactionScope | undefined;

  /** @param parent the scope in which this one is a savepoint */
  constructor(
    readonly source: ScopeSource,
    readonly parent?: TransactionScope,
  ) {
    this.clientHandle = parent?.clientHandle;
    this.#connection = parent?.connection ?? new ScopeConnection();
    this.#around = source.kind === 'withTransaction' && parent === undefined ? scopeContext()?.scope : undefined;
  }

  get phase(): Phase {
    return this.#phase;
  }

  get connection(): ScopeConnection {
    return this.#connection;
  }

  /** A savepoint that nobody awaits can outlive its transaction. */
  get isOpen(): boolean {
    return this.#phase === 'open' && (this.parent?.isOpen ?? true);
  }

  /** This scope, or after a savepoint's release the one around it. It is undefined after the commit. */
  get innermostUncommitted(): TransactionScope | undefined {
    return this.#phase === 'committed' ? this.parent?.innermostUncommitted : this;
  }

  /** The inbox checks the result of its COMMIT itself. */
  get watchesStatements(): boolean {
    return this.source.kind !== 'inbox';
  }

  /** Whether a handle is that of this scope. It is undefined if that is not known. */
  isIn(transaction: StagingTransaction): boolean | undefined {
    const handle = this.#handle;
    return handle && identityOf(handle) === identityOf(transaction);
  }

  get #handle(): OutboxTransaction | undefined {
    const { source } = this;
    return 'transaction' in source ? source.transaction : (this.currentHandle ?? this.clientHandle);
  }

  /**
   * Await it before the SAVEPOINT.
   * @throws if a call has aborted the transaction. After a failed SAVEPOINT, TypeORM would roll back the level around
   * it, and the application's next statements could commit on their own.
   */
  async prepareSavepoint(): Promise<void> {
    await this.#connection.addSavepoint(this);
    const { parent } = this;
    if (parent?.isOpen === true && this.#connection.ownFailure.mayHaveAborted) await parent.#assertNotAborted();
  }

  /** Runs the application's work, and then waits for its calls. The transaction must roll back if this rejects. */
  async run<Result>(work: () => Result | PromiseLike<Result>): Promise<Result> {
    let result: Result | undefined;
    try {
      result = await inScopeContext({ scope: this }, async () => {
        this.#workContext = new AsyncResource('mmmq.transaction');
        return work();
      });
    } catch (error) {
      this.#failure = { error, isThrown: true };
    }
    this.#hasWorkEnded = true;
    this.#checkIfIdle();
    while (this.#calls.size > 0 && this.#failure === undefined) {
      await Promise.all(this.#calls);
      // The code that has awaited a call may make its next one.
      await setImmediate();
      this.#checkIfIdle();
    }
    if (this.#failure === undefined) {
      if (this.#phase === 'open') this.#phase = 'committing';
      return result as Result;
    }
    this.#rollBack();
    // After the rollback, their statements would reach the connection's next user.
    while (this.#calls.size > 0) await Promise.all(this.#calls);
    const reported = this.errorFor(this.#failure.error, this.#failure.isThrown);
    this.#connection.ownFailure.noteReported();
    throw reported;
  }

  /**
   * What the transaction rejects with.
   * @param isThrown whether the application or its library has thrown the error
   */
  errorFor(error: unknown, isThrown = false): unknown {
    const { ownFailure } = this.#connection;
    const reported = ownFailure.errorFor(error);
    // A savepoint that has outlived its transaction only passes the error of a call on.
    if (this.parent?.isOpen === false) return reported;
    // Calls that share a statement also share its error.
    return reportIfUnhandled(reported, !isThrown || reported !== error || reported === ownFailure.error);
  }

  /** @param hasSucceeded what the library reports. Knex reports success after the work has called `rollback()`. */
  end(hasSucceeded: boolean): void {
    if (hasSucceeded && this.#phase === 'committing') this.#phase = 'committed';
    else this.#rollBack();
    this.#connection.removeSavepoint(this);
    if (this.parent === undefined) void this.#connection.held?.end(this.#phase === 'committed');
    for (const listener of this.#endListeners.splice(0)) listener();
  }

  /** The listener runs synchronously, so a call that has waited stays ahead of the calls after the end. */
  onEnd(listener: () => void): void {
    this.#endListeners.push(AsyncResource.bind(listener));
  }

  inWorkContext<Result>(read: () => Result): Result {
    return (this.#workContext as AsyncResource).runInAsyncScope(read);
  }

  /**
   * The commit waits for the promise, and fails if it rejects at any time.
   * @param handle if given, the commit also fails if a savepoint that no scope has seen has undone a write
   */
  require(promise: Promise<unknown>, handle?: StagingTransaction): void {
    this.#checkedHandle ??= handle;
    const onFailure = (error: unknown): void => {
      this.#connection.ownFailure.noteCallError(error);
      if (isOwnError(error)) ignoreIfUnhandled(error);
      this.#fail(error);
    };
    keepUntilSettled(this.#calls, promise.catch(onFailure));
  }

  /** Like {@link require}, for a statement whose call has ended. A savepoint waits for it too. */
  requireWrite(statement: Promise<unknown>, transaction: OutboxTransaction): void {
    // The stream's reader may be waiting for the end of `withTransaction`.
    const isLeftToParent = this.#phase !== 'open' || this.source.kind === 'withTransaction';
    const outer = this.parent ?? this.#adapterScopeOf(transaction);
    if (isLeftToParent && outer !== undefined) return outer.requireWrite(statement, transaction);
    this.#connection.addWrite(statement);
    this.require(statement);
    if (this.#phase === 'committing') this.#checkAfterHooks(transaction);
  }

  /** For a write beside the hooks of the commit. The commit fails if a savepoint of theirs undoes it. */
  requireKept(writes: FinishedWrites, transaction: OutboxTransaction): void {
    this.#writesBesideHooks.push(writes);
    this.#checkAfterHooks(transaction);
  }

  /** Call it if one of mmmq's statements has failed, before its call rejects. */
  noteFailedStatement(statement: FailedStatement): void {
    const { error, transaction } = statement;
    const { ownFailure } = this.#connection;
    if (!this.watchesStatements) return;
    if (this.#phase !== 'committing') {
      ownFailure.note(statement);
      // Only these scopes do not see a savepoint, so they have no `prepareSavepoint`.
      if (this.source.kind === 'withTransaction' && this.clientHandle === undefined)
        transaction.checkBefore?.('savepoint', async () => (this.isOpen ? this.#assertNotAborted() : undefined));
      return;
    }
    // In a hook, no later check may be possible. So only a certain failure of this very transaction counts.
    const isCertain = serverErrorOf(error).sqlState !== undefined && transaction.isOpen?.() !== false;
    if (!isCertain || this.isIn(transaction) !== true) return;
    ownFailure.note(statement);
    if (this.parent === undefined) this.#checkAfterHooks(transaction);
  }

  /**
   * The commit waits for the call. While the work runs, it can handle a failure. A later one fails the transaction.
   * @param errorIn finds a failure that the call returns and does not throw
   */
  track<Result>(start: () => Promise<Result>, errorIn?: (result: Result) => unknown): Promise<Result> {
    const onFailure = async (reason: unknown): Promise<void> => {
      // The transaction may recover with a savepoint, but it must not then commit without a call that nobody handles.
      if (this.#connection.ownFailure.noteCallError(reason)) ignoreIfUnhandled(reason, () => this.#fail(reason));
      // An invalid call fails at once. If it is the last statement of the work, the work must end first.
      await setImmediate();
      if (!this.#hasWorkEnded && this.isOpen) return;
      this.#fail(reason);
      // The transaction reports the failure, so it must not also end the process.
      ignoreIfUnhandled(reason);
      told.catch(() => undefined);
    };
    this.hasJoinedCalls = true;
    if (this.#connection.hasInnerCommit) this.#noteCallAfterInnerCommit();
    const call = this.#connection.startWrite(this, start, () => this.#failAsUndone());
    const checked = call.then((result) => {
      const error = errorIn?.(result);
      return error === undefined ? undefined : onFailure(error);
    }, onFailure);
    keepUntilSettled(this.#calls, checked);
    const told = checked.then(() => call);
    return told;
  }

  /** For a call in this scope that commits through a `stagingTable`. */
  holdFor(place: Omit<HeldPlace, 'level'>, transaction: OutboxTransaction): Hold {
    const root = this.#root;
    return (validate) => {
      const isLate = root.#phase !== 'open';
      if (isLate) root.#checkAfterHooks(transaction);
      return root.#held().hold({ ...place, level: this }, validate, isLate && transaction.checkBefore === undefined);
    };
  }

  /** The open scope of a tracked adapter around this `withTransaction`, if it is in the same transaction. */
  #adapterScopeOf(transaction: StagingTransaction): TransactionScope | undefined {
    const around = this.#around;
    if (around?.isOpen !== true) return undefined;
    const { source } = around;
    if (source.kind !== 'trackTransactions') return around.#adapterScopeOf(transaction);
    return source.identity?.() === identityOf(transaction) ? around : undefined;
  }

  get #root(): TransactionScope {
    return this.parent === undefined ? this : this.parent.#root;
  }

  #held(): HeldCalls {
    const { kind } = this.#root.source;
    const around = this.#around?.isOpen === true ? this.#around.#root.#held() : undefined;
    return (this.#connection.held ??= new HeldCalls(kind === 'client' || kind === 'trackTransactions', around));
  }

  /** `withTransaction` inserts its own calls, so that they follow a savepoint of the application around it. */
  get #hasCallsToInsert(): boolean {
    const inserts = this.parent === undefined || this.source.kind === 'withTransaction';
    return inserts && this.#connection.held?.hasCallsOf(this) === true;
  }

  #insertHeld(): Promise<void> {
    // The row would commit on its own.
    if (this.#connection.savepointLoss !== undefined) return Promise.reject(this.#connection.savepointLoss);
    const insert = (): Promise<void> => this.inWorkContext(() => (this.#connection.held as HeldCalls).insert(this));
    return this.#connection.startWrite(this, insert, () => this.#failAsUndone());
  }

  #failAsUndone(): void {
    this.#fail(new MmmqError(ErrorCode.INVALID_VALUE, `${UNDONE}; await that call before the nested transaction`));
  }

  #checkIfIdle(): void {
    if (this.#calls.size > 0 || this.#failure !== undefined || !this.isOpen) return;
    if (this.#connection.ownFailure.mayHaveLostWrites) this.require(this.#assertNotAborted());
    else if (this.#hasCallsToInsert) this.require(this.#insertHeld());
    else this.#checkWrites();
  }

  #checkAfterHooks(transaction: OutboxTransaction): void {
    transaction.checkBefore?.('commit', async () => {
      if (this.#phase !== 'committing') return;
      await Promise.all(this.#calls);
      if (this.#failure !== undefined) throw this.#failure.error;
      if (this.#connection.ownFailure.mayHaveLostWrites) await this.#assertNotAborted();
      while (this.#hasCallsToInsert) await this.#insertHeld();
      for (const writes of this.#writesBesideHooks.splice(0)) {
        if (!(await writes.isAnyUndone(transaction))) continue;
        const remedy = 'a commit hook has rolled back its savepoint, so make that call before the callback returns';
        throw new MmmqError(ErrorCode.INVALID_VALUE, `${UNDONE}; ${remedy}`);
      }
    });
  }

  #assertNotAborted(): Promise<void> {
    return this.inWorkContext(() => this.#connection.ownFailure.assertNotAborted(this.#handle));
  }

  /** The check costs a statement. So it is made only for an `emit`, which no caller can await before a savepoint. */
  #checkWrites(): void {
    const { finishedWrites } = this;
    const handle = this.#checkedHandle;
    if (handle === undefined || finishedWrites === undefined) return;
    this.#checkedHandle = undefined;
    const check = async (): Promise<void> => {
      if (!(await finishedWrites.isAnyUndone(handle))) return;
      const remedy = 'await that call before the nested transaction, and use emitAsync instead of emit';
      throw new MmmqError(ErrorCode.INVALID_VALUE, `${UNDONE}; ${remedy}`);
    };
    this.require(this.inWorkContext(check));
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
  }

  #rollBack(): void {
    this.#phase = 'rolled back';
    if (this.#hasCallAfterInnerCommit) warnOfCallAfterInnerCommit();
  }

  #noteCallAfterInnerCommit(): void {
    this.#hasCallAfterInnerCommit = true;
    if (this.parent !== undefined) this.parent.#noteCallAfterInnerCommit();
  }
}
