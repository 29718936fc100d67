import { rejecting } from '../common/async/index.js';
import { isDatabaseOutage, serverErrorOf, SqlState } from '../common/postgres/database-errors.js';
import { type CallTable, ErrorCode, errorMessage, MmmqError, type StagingTransaction } from '../core/index.js';
import { afterOutcome, isCommitSlow } from './commit-wait.js';
import { checkedTransaction, identityOf, isTransaction, TRANSACTION_ENDED } from './current-transaction.js';
import { warnOfCallAfterInnerCommit, warnOfLateCall } from './discard-warnings.js';
import { causesOf } from './error-causes.js';
import { type Hold, rejectingHold } from './held-calls.js';
import { missingTransaction } from './no-transaction.js';
import { scopeContext, type TransactionScope } from './transaction-scope.js';
import type { OutboxTransaction } from './transaction.port.js';
import { ignoreIfUnhandled, ignoreUnlessCommitted } from './unhandled-rejections.js';
import { hasOptedOut } from './without-transaction.js';

/*
 * Decides in which transaction a call writes, and when. Each function must be called before the call awaits anything.
 * Return its promise unchanged: it knows whether a rejection has been reported through the transaction.
 *
 *   State of the caller's scope   A `produce` or an `add`
 *   none                          joins `currentTransaction`, untracked, or else stores directly
 *   open                          joins, and the commit waits for it
 *   open, in an ended parent      rejects
 *   committing                    waits for the outcome; in a hook of the library, it joins while it still can;
 *                                 if the library awaits such hooks, any call does that after a second;
 *                                 under `withTransaction`, which never learns the outcome, it rejects
 *   committed                     stores directly; after a savepoint, it follows the parent's state
 *   rolled back                   rejects
 *
 * A scope goes from open to committing and committed, or from either of the first two to rolled back.
 */

/** The option `currentTransaction`, if the call reads it. */
type Current<Transaction> = (() => Transaction | undefined) | undefined;

/** Where the caller is. Without a scope, a transaction is not tracked. */
interface Position<Transaction> {
  readonly transaction?: Transaction | undefined;
  readonly scope?: TransactionScope | undefined;
  readonly isHook?: boolean | undefined;
}

/**
 * @param transaction undefined if the call joins none
 * @param hold set if the transaction commits through a `stagingTable`
 */
type Run<Transaction, Result> = (transaction: Transaction | undefined, hold?: Hold) => Promise<Result>;

interface Call<Transaction, Result> {
  readonly current: Current<Transaction>;
  readonly run: Run<Transaction, Result>;
  readonly table?: CallTable | undefined;
  /** Finds a failure that the call returns and does not throw. */
  readonly errorIn?: ((result: Result) => unknown) | undefined;
  /** Set if it has joined during a commit, which has overtaken it. */
  readonly wasOvertaken?: boolean;
}

const ROLLED_BACK =
  'the transaction in which this code started has rolled back, so nothing was stored; if the call must survive a ' +
  'rollback, wrap it in withoutTransaction';
const OUTLIVED =
  'the transaction in which this code started has ended, so nothing was stored; await the code that makes the call ' +
  'inside the transaction, or wrap the call in withoutTransaction';

/** Runs a `produce` or an `add`, which joins the caller's transaction if there is one. */
export function plainCall<Transaction extends StagingTransaction, Result>(
  current: Current<Transaction>,
  run: Run<Transaction, Result>,
  { errorIn, table }: Pick<Call<Transaction, Result>, 'errorIn' | 'table'> = {},
): Promise<Result> {
  return rejecting(() => {
    if (!mayJoin(current) || isLeftOver(current)) return run(undefined);
    const position = positionOf(current);
    if (position.transaction !== undefined) checkedTransaction(position.transaction, 'MmmqModule');
    return route({ current, run, errorIn, table }, position);
  });
}

/**
 * Runs a call that needs a transaction, and was given none.
 * @param run gets what replaces the option `currentTransaction` for this call
 */
export function callWithoutHandle<Transaction extends StagingTransaction, Result>(
  current: Current<Transaction>,
  run: (current: Current<Transaction>) => Promise<Result>,
): Promise<Result> {
  return rejecting(() => {
    if (scopeContext() === undefined) return run(current);
    const runWith = (transaction: Transaction | undefined): Promise<Result> =>
      run(transaction === undefined && current === undefined ? undefined : () => transaction);
    return route({ current, run: runWith }, positionOf(current));
  });
}

/** Runs a call that was given its transaction. A tracked transaction around it waits for it. */
export function callWithHandle<Result>(handle: unknown, run: () => Promise<Result>): Promise<Result> {
  const scope = scopeContext()?.scope;
  // The inbox ends its listener's handle itself.
  if (scope === undefined || scope.source.kind === 'inbox') return rejecting(run);
  if (scope.isOpen) return scope.track(run);
  const hasEnded = scope.source.kind === 'withTransaction' && scope.source.transaction === handle;
  if (hasEnded) return rejectAsOutlived(scope);
  if (!hasRolledBack(scope)) return rejecting(run);
  // The handle may be that of another transaction.
  return rejecting(run).catch((error: unknown) => {
    if (missingTransaction(error) !== undefined) ignoreIfUnhandled(error);
    throw error;
  });
}

/** False if a plain call certainly stores directly. It does not call `current`. */
export function mayJoin(current: Current<StagingTransaction>): boolean {
  return (current !== undefined || scopeContext() !== undefined) && !hasOptedOut();
}

/** What a plain call would meet now. `tracked` includes a tracked transaction that has ended. It never throws. */
export function callerTransaction(current: Current<StagingTransaction>): 'tracked' | 'untracked' | 'none' {
  const { scope, transaction } = hasOptedOut() || isLeftOver(current) ? {} : positionOrNone(current);
  if (scope !== undefined) return 'tracked';
  return seemsOpen(transaction) ? 'untracked' : 'none';
}

/**
 * For work whose result no caller may see. The caller's tracked transaction waits for it, and fails if it rejects, even
 * long before the commit. Without an open tracked transaction, this does nothing.
 */
export function requireForCommit(current: Current<StagingTransaction>, work: Promise<unknown>): void {
  const position = hasOptedOut() ? {} : positionOrNone(current);
  const scope = position.scope?.innermostUncommitted;
  if (scope?.isOpen === true) scope.require(work, scope === position.scope ? position.transaction : undefined);
}

/** The caller's transaction if it seems open, also inside `withoutTransaction`. It never throws. */
export function openTransaction<Transaction extends StagingTransaction>(
  current: Current<Transaction>,
): Transaction | undefined {
  const { scope, transaction } = positionOrNone(current);
  return scope?.isOpen !== false && seemsOpen(transaction) ? transaction : undefined;
}

/** Call it if the caller waits for a job of its own open transaction. The inbox then names its remedy. */
export function reportAwaitedJob(): void {
  const source = scopeContext()?.scope?.source;
  if (source?.kind === 'inbox') source.calls.onAwaitedJob();
}

/**
 * The events of a connection keep the application's own context, in which `currentTransaction` may still show the
 * opener's transaction. They do not join that if it has ended, or if the opener has left it. It never throws.
 */
function isLeftOver(current: Current<StagingTransaction>): boolean {
  const opener = scopeContext()?.opener;
  if (opener === undefined || current === undefined) return false;
  if (!opener.hasOptedOut && opener.scope?.innermostUncommitted?.isOpen === true) return false;
  const identity = (): unknown => {
    const transaction = current();
    return transaction && identityOf(transaction);
  };
  try {
    return identity() === opener.context.runInAsyncScope(identity);
  } catch {
    return false;
  }
}

function seemsOpen(transaction: unknown): boolean {
  return isTransaction(transaction) && transaction.isOpen?.() !== false;
}

function positionOrNone<Transaction extends StagingTransaction>(current: Current<Transaction>): Position<Transaction> {
  try {
    return positionOf(current);
  } catch {
    return {};
  }
}

function positionOf<Transaction extends StagingTransaction>(current: Current<Transaction>): Position<Transaction> {
  const { scope, isHook } = scopeContext() ?? {};
  const source = scope?.source;
  if (source?.kind === 'withTransaction') return { scope, transaction: source.transaction as Transaction };
  const clientHandle = scope?.clientHandle as Transaction | undefined;
  if (current === undefined && clientHandle === undefined) return {};
  const transaction = current?.() ?? undefined;
  if (scope === undefined || source === undefined) return { transaction };
  if (source.kind === 'inbox') {
    // The listener may have opened a transaction of its own.
    if (transaction !== undefined) return { transaction };
    return source.calls.mayJoin() ? { scope, transaction: source.transaction as Transaction } : {};
  }
  if (current === undefined) return { scope, transaction: clientHandle, isHook };
  if (source.kind === 'client') {
    // `Propagation.NotSupported` hides from the caller a transaction that the rest of the work sees.
    const hasLeft = transaction === undefined && isHook !== true && seemsOpen(scope.inWorkContext(current));
    return hasLeft || clientHandle === undefined ? {} : { scope, transaction: clientHandle, isHook };
  }
  if (transaction !== undefined) return { scope, transaction, isHook };
  // Either the library has forgotten the ended transaction, or the caller has left it with `Propagation.NotSupported`.
  // Only in the first case does the caller see the transaction's client when that is set again.
  return scope.phase === 'rolled back' && isTransaction(source.withClient?.(scope, current)) ? { scope } : {};
}

/** What a released savepoint has started belongs to the transaction around it. */
function positionAround<Transaction extends StagingTransaction>(
  { parent }: TransactionScope,
  current: Current<Transaction>,
): Position<Transaction> {
  if (parent === undefined) return {};
  const { scope, transaction } = parent.inWorkContext(() => positionOf(current));
  if (transaction === undefined) return { scope };
  // MikroORM and Sequelize can take the transaction from the context of each statement.
  const query: StagingTransaction['query'] = (text, values) =>
    parent.inWorkContext(() => transaction.query(text, values));
  const identity = (): unknown => parent.inWorkContext(() => identityOf(transaction));
  const isOpen = (): boolean => parent.inWorkContext(() => seemsOpen(transaction));
  return { scope, transaction: { ...transaction, query, identity, isOpen } };
}

function route<Transaction extends StagingTransaction, Result>(
  call: Call<Transaction, Result>,
  { scope, transaction, isHook }: Position<Transaction>,
): Promise<Result> {
  if (scope === undefined) return runIn(call, scope, transaction);
  if (scope.source.kind === 'trackTransactions') scope.currentHandle ??= transaction;
  if (scope.isOpen) return scope.track(() => runIn(call, scope, transaction), call.errorIn);
  if (scope.phase === 'rolled back') return rejectAsRolledBack(scope);
  if (scope.phase === 'committed') {
    return route(call, positionAround(scope, call.current));
  }
  // Nothing tells how these end.
  if (scope.phase === 'open' || scope.source.kind === 'withTransaction') return rejectAsOutlived(scope);
  if (isHook === true) return inCommitHook(call, scope, transaction as Transaction, true);
  if (!mayBeAwaitedByHook(transaction) || !isCommitSlow(scope)) return afterEnd(call, scope, transaction);
  return scope.isRollingBack ? rejectAsRolledBack(scope) : inCommitHook(call, scope, transaction as Transaction, false);
}

function runIn<Transaction extends StagingTransaction, Result>(
  { run, table, current }: Call<Transaction, Result>,
  scope: TransactionScope | undefined,
  transaction: Transaction | undefined,
): Promise<Result> {
  if (transaction === undefined || table?.inserterOf(transaction) === undefined) return run(transaction);
  if (scope === undefined || transaction.isOpen?.() === false) return run(transaction, rejectingHold(transaction));
  const currentHandle = (): OutboxTransaction => (positionOf(current).transaction ?? transaction) as OutboxTransaction;
  return run(transaction, scope.holdFor({ table, currentHandle }, transaction as OutboxTransaction));
}

function mayBeAwaitedByHook(transaction: StagingTransaction | undefined): boolean {
  return (transaction as OutboxTransaction | undefined)?.awaitsCommitHooks === true;
}

function afterEnd<Transaction extends StagingTransaction, Result>(
  call: Call<Transaction, Result>,
  scope: TransactionScope,
  transaction: Transaction | undefined,
): Promise<Result> {
  if (scope.phase !== 'committing') return route(call, { scope });
  const result = new Promise<Result>((resolve) => {
    afterOutcome(scope, mayBeAwaitedByHook(transaction), () => {
      if (scope.phase === 'rolled back' || scope.isRollingBack) result.catch(() => undefined);
      resolve(rejecting(() => route(call, { scope, transaction })));
    });
  });
  return result;
}

/**
 * The library awaits its hooks before it reports the outcome, so a call in one cannot simply wait for that.
 * @param isHook false for a call that a hook may only be waiting for
 */
async function inCommitHook<Transaction extends StagingTransaction, Result>(
  call: Call<Transaction, Result>,
  scope: TransactionScope,
  transaction: Transaction,
  isHook: boolean,
): Promise<Result> {
  const { ownFailure } = scope.connection;
  const hasEnded = (): boolean => transaction.isOpen?.() === false;
  if (hasEnded()) {
    // The library takes the rollback of an aborted transaction for a commit. Its own rollback has hooks of its own.
    const isFalseCommit = ownFailure.mayHaveLostWrites && !scope.isRollingBack;
    return isFalseCommit ? rejectAsRolledBack(scope) : route(call, positionAround(scope, call.current));
  }
  const joined = runIn(call, scope, transaction);
  const error = await joined.then(call.errorIn ?? (() => undefined), (thrown: unknown) => thrown);
  if (error === undefined) {
    // The call may be that of other code, and has resolved.
    if (!isHook) scope.onEnd(() => (scope.phase === 'rolled back' ? warnOfLateCall() : undefined));
    return joined;
  }
  // It has aborted nothing, and can be stored after the commit.
  if (!isHook && serverErrorOf(error).sqlState === SqlState.READ_ONLY_TRANSACTION && !ownFailure.mayHaveLostWrites)
    return afterEnd(call, scope, undefined);
  // If the transaction has ended during the call, the hook does not await it. The library may show that end only after
  // further hooks, so a call that is in none of them tries once more.
  const mayBeOvertaken = hasEnded() || (!isHook && call.wasOvertaken !== true);
  if (mayBeOvertaken && errorMessage(error).includes(TRANSACTION_ENDED))
    return afterEnd({ ...call, wasOvertaken: true }, scope, transaction);
  // After a failed commit, the pool may close the connection under the call.
  if (ownFailure.noteCallError(error) || hasRolledBack(scope)) ignoreIfUnhandled(error);
  else if (scope.phase === 'committing' && causesOf(error).some(isDatabaseOutage))
    ignoreUnlessCommitted(error, new Promise((resolve) => scope.onEnd(() => resolve(hasRolledBack(scope)))));
  return joined;
}

function hasRolledBack(scope: TransactionScope | undefined): boolean {
  return scope !== undefined && (scope.phase === 'rolled back' || hasRolledBack(scope.parent));
}

function rejectAsOutlived(scope: TransactionScope): Promise<never> {
  return hasRolledBack(scope)
    ? discard(scope, OUTLIVED)
    : Promise.reject(new MmmqError(ErrorCode.INVALID_VALUE, OUTLIVED));
}

function rejectAsRolledBack(scope: TransactionScope): Promise<never> {
  return discard(scope, ROLLED_BACK);
}

/** Storing nothing is the right result of a rollback, so a call that nobody awaits must not end the process. */
function discard(scope: TransactionScope, problem: string): Promise<never> {
  if (scope.connection.hasInnerCommit) warnOfCallAfterInnerCommit();
  else warnOfLateCall();
  const error = new MmmqError(ErrorCode.INVALID_VALUE, problem);
  ignoreIfUnhandled(error);
  const rejection = Promise.reject(error);
  rejection.catch(() => undefined);
  return rejection;
}
