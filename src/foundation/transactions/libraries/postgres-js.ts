import { clearTimeout, setImmediate, setTimeout } from 'node:timers';
import { CALL_OUTLIVED } from '../no-transaction.js';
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
const FIRST_PROBE_MS = 100;
const MAX_PROBE_INTERVAL_MS = 1_000;

/** The `sql` that postgres.js passes to the callback of `begin`. */
export interface PostgresJsTransaction {
  unsafe(text: string, ...rest: unknown[]): PromiseLike<unknown> & { execute(): unknown };
}

/**
 * Version 4 sends a SAVEPOINT one microtask sooner than a statement that Drizzle awaits, so it would overtake the mark
 * of an earlier call. This view of Drizzle's `tx` starts each statement at once. The application's objects stay as
 * they are.
 */
export function inCallOrder<Tx extends object>(tx: Tx): Tx {
  const session = fieldOf(tx, 'session') as object;
  const client = fieldOf(session, 'client') as PostgresJsTransaction;
  // The transactions of version 3 have no `begin`.
  if (!hasMethod(client, 'savepoint') || !hasMethod(client, 'begin')) return tx;
  const eager = { unsafe: (text: string, ...rest: unknown[]): unknown => client.unsafe(text, ...rest).execute() };
  return Object.create(tx, { session: { value: Object.create(session, { client: { value: eager } }) } }) as Tx;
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
