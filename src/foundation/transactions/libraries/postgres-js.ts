import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { clearTimeout, setImmediate, setTimeout } from 'node:timers';
import { CALL_OUTLIVED } from '../no-transaction.js';
import { scopeContext } from '../transaction-scope.js';
import { fieldOf } from './handles.js';
import { hasMethod } from './recognition.js';

/*
 * While its connection is busy, a transaction of postgres.js puts each statement in a queue. It abandons that queue
 * when it ends, and does not show that it has. A statement after the COMMIT is then never sent, and never settles.
 * The queue keeps its order, so if a later statement gets a response first, the earlier one has been abandoned.
 *
 * From version 4, it rejects such a statement instead, without sending it.
 */

const NOT_SENT: readonly unknown[] = ['UNSAFE_TRANSACTION', 'TRANSACTION_ROLLED_BACK'];
const QUERY_STARTS = 'tracing:postgres:query:start';
/** The driver's own statement. One that the application writes cannot overtake. */
const OWN_SAVEPOINT = /^savepoint "s\d/;
const FIRST_PROBE_MS = 100;
const MAX_PROBE_INTERVAL_MS = 1_000;

/** The `sql` that postgres.js passes to the callback of `begin`. */
export interface PostgresJsTransaction {
  unsafe(text: string): PromiseLike<unknown>;
}

/**
 * Version 4 sends a savepoint one microtask after it begins, and Drizzle's statements after two. So a later savepoint
 * can overtake a statement. Sending that sooner would overtake the application's own statements instead.
 *
 * Call this just before a statement starts. It listens to the driver only for the microtasks in between.
 */
export function watchForSavepoint(transaction: unknown, onSavepoint: () => void): void {
  // The transactions of version 3 have no `begin`.
  if (!hasMethod(transaction, 'savepoint') || !hasMethod(transaction, 'begin')) return;
  const scope = scopeContext()?.scope;
  const onQuery = (message: unknown): void => {
    // The message names no transaction, but it arrives in its sender's context.
    const isOfOtherScope = (scopeContext()?.scope ?? scope) !== scope;
    if (!isOfOtherScope && OWN_SAVEPOINT.test(String(fieldOf(message, 'query')))) onSavepoint();
  };
  void Promise.resolve()
    .then(() => subscribe(QUERY_STARTS, onQuery))
    .then(() => unsubscribe(QUERY_STARTS, onQuery));
}

/** Settles as the statement does, or rejects if its transaction has abandoned it. */
export function unlessAbandoned(transaction: PostgresJsTransaction, statement: Promise<unknown>): Promise<unknown> {
  let timer: NodeJS.Timeout;
  const abandoned = new Promise((_resolve, reject) => {
    // Both responses may arrive together, and the statement's passes through more promises.
    const onResponse = (): void => void setImmediate(() => reject(new Error(CALL_OUTLIVED)));
    // A probe that was not sent says nothing about the statement, which may still commit.
    const onError = (error: unknown): void => (wasNotSent(error) ? undefined : onResponse());
    // A probe can be abandoned too, so it is repeated.
    const probeAfter = (delayMs: number): void => {
      timer = setTimeout(() => {
        // It may reach another request's transaction. SHOW takes no snapshot there.
        transaction.unsafe('SHOW transaction_isolation').then(onResponse, onError);
        probeAfter(Math.min(2 * delayMs, MAX_PROBE_INTERVAL_MS));
      }, delayMs);
    };
    probeAfter(FIRST_PROBE_MS);
  });
  return Promise.race([statement, abandoned])
    .catch((error: unknown) => {
      // Drizzle wraps the driver's error.
      throw wasNotSent(error) || wasNotSent(fieldOf(error, 'cause')) ? new Error(CALL_OUTLIVED) : error;
    })
    .finally(() => clearTimeout(timer));
}

function wasNotSent(error: unknown): boolean {
  return NOT_SENT.includes(fieldOf(error, 'code'));
}
