import type { StagingTransaction } from '../core/index.js';
import {
  inScopeContext,
  type ScopeContext,
  scopeContext,
  type ScopeSource,
  TransactionScope,
} from './transaction-scope.js';

/**
 * Runs the application's work, once the library has begun its transaction.
 * @param clientHandle that transaction, if a tracked client has opened it
 */
export type RunWork = (work: () => unknown, clientHandle?: StagingTransaction) => Promise<unknown>;

/**
 * Follows one transaction of a library, from before its BEGIN to its outcome.
 * @param parent the scope in which it is a savepoint
 * @param open calls the library
 */
export async function runTracked(
  source: ScopeSource,
  parent: TransactionScope | undefined,
  open: (run: RunWork) => unknown,
): Promise<unknown> {
  let scope = new TransactionScope(source, parent);
  let innerHandle = scope.clientHandle;
  let hasRun = false;
  const hooks: ScopeContext = { scope, isHook: true, shareHandle: (handle) => void (innerHandle = handle) };
  const run: RunWork = (work, clientHandle) => {
    // A client that is called again has opened a scope of its own around this one.
    const around = scopeContext()?.scope;
    if (hasRun && around !== scope) innerHandle = around?.clientHandle;
    // A library may run the work again after a conflict.
    if (hasRun) {
      scope.end(false);
      scope = new TransactionScope(source, parent);
    }
    hasRun = true;
    hooks.scope = scope;
    hooks.shareHandle = undefined;
    scope.clientHandle = clientHandle ?? innerHandle;
    return scope.run(work);
  };
  const outer = parent === undefined ? scopeContext()?.scope?.connection : undefined;
  let hasSucceeded = false;
  try {
    if (parent !== undefined) await scope.prepareSavepoint();
    const result = await inScopeContext(hooks, () => open(run));
    // A hook's statement has failed when COMMIT was on its way. So that has rolled back, whatever the library reports.
    const { ownFailure } = scope.connection;
    if (parent === undefined && scope.phase === 'committing' && ownFailure.mayHaveLostWrites) throw ownFailure.error;
    hasSucceeded = true;
    if (outer !== undefined) outer.hasInnerCommit = true;
    // The calls that wait for the outcome must not overtake these.
    if (parent === undefined && scope.connection.held?.hasRows === true) await scope.connection.held.forward();
    return result;
  } catch (error) {
    // The scope has already chosen the error of failed work.
    throw scope.phase === 'rolled back' ? error : scope.errorFor(error, true);
  } finally {
    scope.end(hasSucceeded);
  }
}
