import { AsyncLocalStorage } from 'node:async_hooks';
import type { ContextOptions } from './caller-context.js';
import { isTransaction, TRANSACTION_ENDED } from './current-transaction.js';
import { MmmqError } from './mmmq.error.js';
import type { StagingTransaction } from './staging.port.js';

/**
 * The key under which `MmmqModule` gives {@link CallerOptions} to the modules that it composes. It is a symbol, so that
 * it is no public option of theirs. It is registered, because both builds may be loaded.
 */
export const CALLER: unique symbol = Symbol.for('mmmq.caller');

/** What a plain `produce` or `add` takes from the code that calls it. */
export interface CallerOptions {
  /** Whether the call joins the option `currentTransaction`. */
  readonly joinsTransaction?: boolean | undefined;
  readonly context?: ContextOptions | undefined;
}

/** Options that may have come from `MmmqModule`. */
export interface WithCaller {
  readonly [CALLER]?: CallerOptions | undefined;
}

type Current<Transaction> = () => Transaction | undefined;

const OPT_OUTS: unique symbol = Symbol.for('mmmq.without-transaction');
/** Shared by both builds, because the application may import {@link withoutTransaction} from the other one. */
const shared = globalThis as { [OPT_OUTS]?: AsyncLocalStorage<boolean> };

/**
 * Runs work whose `produce` and `add` calls do not join the current transaction. They store immediately, and stay
 * after a rollback. Your own queries and the calls of `TransactionalPublisher` and `inTransaction` are not affected.
 *
 *     await withoutTransaction(() => producer.produce('payment.declined', attempt));
 */
export function withoutTransaction<Result>(work: () => Result): Result {
  shared[OPT_OUTS] ??= new AsyncLocalStorage();
  return shared[OPT_OUTS].run(true, work);
}

export function hasOptedOut(): boolean {
  return shared[OPT_OUTS]?.getStore() === true;
}

/** Undoes a {@link withoutTransaction} around the caller. */
export function withoutOptOut<Result>(work: () => Result): Result {
  const optOuts = shared[OPT_OUTS];
  return optOuts === undefined ? work() : optOuts.run(false, work);
}

/** Adds the remedy for a likely mistake: a `currentTransaction` that also returns its library's ordinary client. */
export function joinFailure(error: unknown): unknown {
  if (!(error instanceof MmmqError) || !error.message.endsWith(TRANSACTION_ENDED)) return error;
  const remedy = 'If the call needs no transaction, let currentTransaction return undefined outside one';
  return new MmmqError(error.code, `${error.message}. ${remedy}`, { cause: error.cause });
}

/** Whether a plain call that does not join should warn of that. It sends no statement, and never throws. */
export function missesTransaction(current: Current<StagingTransaction>): boolean {
  try {
    const transaction = hasOptedOut() ? undefined : current();
    return isTransaction(transaction) && transaction.isOpen?.() !== false;
  } catch {
    return false;
  }
}

/** The warning for {@link missesTransaction}. */
export function missedTransactionWarning(call: string, explicitCall: string): string {
  return (
    `${call} was called inside a transaction and does not join it, so a rollback does not undo it; use MmmqModule, ` +
    `where it joins, or ${explicitCall}. If this is intended, wrap the call in withoutTransaction. ` +
    'This warning is logged once'
  );
}
