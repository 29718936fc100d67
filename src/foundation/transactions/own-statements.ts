import { types } from 'node:util';
import { nextTurn } from '../common/async/index.js';
import { isConflictState, isDatabaseOutage, serverErrorOf, SqlState } from '../common/postgres/database-errors.js';
import { causesOf, isOwnError } from './error-causes.js';
import { missingTransaction } from './no-transaction.js';
import type { AppendValue, OutboxTransaction } from './transaction.port.js';
import { withoutTransaction } from './without-transaction.js';
import { sendWatched } from './write-order.js';

/**
 * Sends one of mmmq's statements in a tracked transaction.
 *
 * A query hook of the application, such as an audit extension of Prisma, may emit for each statement. If its call for
 * one of ours joined, it would wait for that statement, or cause the next one without end.
 */
export function sendOwn(
  transaction: OutboxTransaction,
  text: string,
  values: readonly AppendValue[],
): Promise<unknown> {
  return sendWatched(transaction, () => withoutTransaction(() => transaction.query(text, values)));
}

/** Like {@link sendOwn}, but never in one batch with the application's statements, whose failure would skip it. */
export async function sendOwnAlone(
  transaction: OutboxTransaction,
  text: string,
  values: readonly AppendValue[],
): Promise<unknown> {
  if (transaction.batchesEachTick === true) await nextTurn();
  return sendOwn(transaction, text, values);
}

export interface FailedStatement {
  /** The library's error, or what a query hook of the application has made of it. */
  readonly error: unknown;
  readonly transaction: OutboxTransaction;
  /** Whether the call's earlier statement has succeeded. So the query hooks do not simply forbid our statements. */
  readonly followsSuccess: boolean;
  /** Whether it was a duplicate in a transaction that had written nothing. */
  readonly isHarmless: boolean;
}

interface Failure extends FailedStatement {
  /** The error of the call that has sent the statement. It names the remedy. */
  callError?: unknown;
  /** Set when the transaction has accepted a later statement, as after a rollback to a savepoint. */
  isRecovered?: boolean;
  /** Set if a later statement of ours has failed in a batch. The application's statements after it return nothing. */
  mayHaveSkipped?: boolean;
}

/**
 * The last failure of one of mmmq's statements in a transaction.
 *
 * Such a failure aborts the transaction, even if the application catches the call's error. PostgreSQL then answers
 * COMMIT with a rollback, which libraries report as a success.
 */
export class OwnFailure {
  #last: Failure | undefined;

  get mayHaveAborted(): boolean {
    return this.#last !== undefined && this.#last.isRecovered !== true;
  }

  /** Whether the rollback of that abort may differ from the commit that the application expects. */
  get mayHaveLostWrites(): boolean {
    return this.mayHaveAborted && this.#last?.isHarmless !== true;
  }

  /** The library's error. */
  get error(): unknown {
    return this.#last?.error;
  }

  note(statement: FailedStatement): void {
    const { error, transaction } = statement;
    const { sqlState } = serverErrorOf(error);
    if (sqlState === SqlState.FAILED_TRANSACTION) {
      if (this.#last !== undefined && transaction.batchesEachTick === true) this.#last.mayHaveSkipped = true;
      return;
    }
    // After a timeout of the client, for example, the statement may still fail on the server.
    if (sqlState === undefined && (this.mayHaveLostWrites || missingTransaction(error) !== undefined)) return;
    this.#last = { ...statement };
  }

  /** Call it when a scope rejects. The code around that has then seen the failure, so its own errors stay. */
  noteReported(): void {
    if (this.#last !== undefined) this.#last.mayHaveSkipped = false;
  }

  /** For a scope inside this one's, which may have been in the same transaction. */
  adopt(inner: OwnFailure): void {
    if (inner.mayHaveAborted && !this.mayHaveLostWrites) this.#last = { ...(inner.#last as Failure) };
  }

  /** @returns whether the call has failed because its transaction has failed or ended */
  noteCallError(error: unknown): boolean {
    const last = this.#last;
    if (last !== undefined && causesOf(error).includes(last.error as object)) {
      last.callError ??= error;
      return true;
    }
    return serverErrorOf(error).sqlState === SqlState.FAILED_TRANSACTION || missingTransaction(error) !== undefined;
  }

  /**
   * Asks the server, because the application may have rolled back to a savepoint of its own.
   * @param handle the transaction, if the scope knows it. A call with an explicit handle may have used another one.
   * @throws an error that {@link errorFor} replaces
   */
  async assertNotAborted(handle: OutboxTransaction | undefined): Promise<void> {
    const last = this.#last;
    if (last === undefined || last.isRecovered === true) return;
    const transaction = handle ?? last.transaction;
    try {
      if (transaction.isOpen?.() !== false) await sendOwnAlone(transaction, 'SELECT 1 AS n', []);
    } catch (error) {
      if (serverErrorOf(error).sqlState === SqlState.FAILED_TRANSACTION) throw error;
      // Without its connection, the commit fails by itself. Otherwise a query hook has hidden the server's error.
      const hasEnded = isDatabaseOutage(error) || missingTransaction(error) !== undefined;
      if (!hasEnded && last.followsSuccess) throw last.error;
    }
    last.isRecovered = true;
  }

  /**
   * What the transaction rejects with. Without our statement, one of the application's would have got the conflict, and
   * the application retries on its library's error for that.
   * @param error what has ended the transaction. It stays if it is no consequence of our failure.
   */
  errorFor(error: unknown): unknown {
    const last = this.#last;
    if (last === undefined || !isConsequence(error, last)) return error;
    return isConflict(last.error) ? asConflictOfLibrary(last.error) : (last.callError ?? last.error);
  }
}

function isConflict(error: unknown): boolean {
  return isConflictState(serverErrorOf(error).sqlState);
}

function isConsequence(error: unknown, last: Failure): boolean {
  if (error === last.error || (last.mayHaveSkipped === true && last.isRecovered !== true)) return true;
  if (serverErrorOf(error).sqlState === SqlState.FAILED_TRANSACTION)
    return last.isRecovered !== true && !isWrappedByApplication(error as Error, last.error as Error);
  // Applications retry on the `sqlState` of the outbox's error.
  return isOwnError(error) && !('sqlState' in (error as Error)) && isConflict(error) && isConflict(last.error);
}

/** Some libraries also keep the driver's error as a `cause`. They do so for ours too, or they copy its code. */
function isWrappedByApplication(error: Error & { code?: unknown }, ofLibrary: Error): boolean {
  if (isOwnError(error) || !types.isNativeError(error.cause)) return false;
  return error.constructor !== ofLibrary.constructor && error.code !== SqlState.FAILED_TRANSACTION;
}

/** Prisma has one code for every failure of a raw statement, and another for a conflict. */
function asConflictOfLibrary(error: unknown): unknown {
  const { code, message, meta, clientVersion, constructor } = error as Error & Record<string, unknown>;
  return code === 'P2010' ? Reflect.construct(constructor, [message, { code: 'P2034', meta, clientVersion }]) : error;
}
