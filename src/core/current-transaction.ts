import { ErrorCode, MmmqError } from './mmmq.error.js';
import type { StagingTransaction } from './staging.port.js';

/** The rule of the option `currentTransaction`, wherever it is given. */
export const CURRENT_TRANSACTION_RULE = 'must be a function, such as () => typeOrmTransaction(txHost.tx)';

export function isTransaction(value: unknown): value is StagingTransaction {
  return typeof (value as Partial<StagingTransaction> | null | undefined)?.query === 'function';
}

/**
 * The transaction of a call that was given none. Read it before the call awaits anything, and never keep it.
 * @param current the option `currentTransaction`
 * @param owner what takes that option, for messages
 */
export function currentTransactionOf<Transaction extends StagingTransaction>(
  current: (() => Transaction | undefined) | undefined,
  owner: string,
  errorOf: (message: string) => Error = (message) => new MmmqError(ErrorCode.INVALID_VALUE, message),
): Transaction {
  const option = `the option currentTransaction of ${owner}`;
  if (current === undefined)
    throw errorOf(`the call has no transaction; pass one from an adapter such as pgTransaction, or set ${option}`);
  const transaction = current();
  if (transaction === undefined || transaction === null)
    throw errorOf('there is no current transaction, so nothing was written; make the call inside @Transactional()');
  if (!isTransaction(transaction))
    throw errorOf(`${option} must return the result of an adapter such as typeOrmTransaction, and not a promise`);
  return transaction;
}
