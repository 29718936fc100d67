import { randomUUID } from 'node:crypto';
import { serverErrorOf, SqlState } from '../common/postgres/database-errors.js';
import { type KnownServer, OtherServerError, THIS_SERVER } from '../common/postgres/known-server.js';
import { unlessHeld } from './held-statements.js';
import { CALL_OUTLIVED, markFailure, missingTransaction } from './no-transaction.js';
import { sendOwn, sendOwnAlone } from './own-statements.js';
import { type FinishedWrites, scopeContext } from './transaction-scope.js';
import type { AppendValue, OutboxTransaction } from './transaction.port.js';
import { OrderedWrite, sendWatched, watchForHook } from './write-order.js';

/** No adapter returns this many rows by accident, so the count shows whether it passes results on. */
const MARK_ROWS = 3;
/** Not all adapters return values, so the number of rows also tells the transaction's mode. */
const SERIALIZABLE_MARK_ROWS = 4;
const READ_ONLY_MARK_ROWS = 5;
/** The transaction has written nothing. Only a call that expects a duplicate asks for that. */
const UNWRITTEN_MARK_ROWS = 6;
const KNOWN_MARK_ROWS: readonly unknown[] = [
  MARK_ROWS,
  SERIALIZABLE_MARK_ROWS,
  READ_ONLY_MARK_ROWS,
  UNWRITTEN_MARK_ROWS,
];
const UNIQUE_VIOLATION = '23505';
const IS_UNWRITTEN = 'pg_catalog.txid_current_if_assigned() IS NULL';
/** Built-in names are qualified, because the application's search path may shadow them. */
const callAt = (first: number, more = ''): string =>
  `(SELECT $${first}::pg_catalog.text AS setting, $${first + 1}::pg_catalog.text AS id${more}) AS this_call`;
const MARKS = "COALESCE(pg_catalog.current_setting(setting, true), '')";
const markText = (moreModes: string): string => `SELECT 1 AS n FROM ${callAt(1)},
  pg_catalog.set_config(setting, pg_catalog.concat(${MARKS}, id), true),
  pg_catalog.generate_series(1, CASE
    WHEN pg_catalog.current_setting('transaction_read_only') = 'on' THEN ${READ_ONLY_MARK_ROWS}${moreModes}
    WHEN pg_catalog.current_setting('transaction_isolation') = 'serializable' THEN ${SERIALIZABLE_MARK_ROWS}
    ELSE ${MARK_ROWS} END)`;
const SET_MARK = markText('');
const SET_MARK_FOR_DUPLICATE = markText(` WHEN ${IS_UNWRITTEN} THEN ${UNWRITTEN_MARK_ROWS}`);
const HAS_MARK = `pg_catalog.strpos(${MARKS}, id) > 0`;
const replaceMark = (text: string): string =>
  `pg_catalog.set_config(setting, pg_catalog.replace(${MARKS}, id, ${text}), true) IS NOT NULL`;
const REMOVE_MARK = replaceMark("''");
/** Shows that a call has written. It must not contain the mark. */
const RECEIPT = 'pg_catalog.reverse(id)';
const HAS_RECEIPT = `pg_catalog.strpos(${MARKS}, ${RECEIPT}) > 0`;
/** Plain SQL cannot raise an error, but a read of an unknown setting fails with the setting's name. */
const FAIL = `pg_catalog.current_setting('${CALL_OUTLIVED}') IS NULL`;
/** The first character of a call's id follows. */
const SETTING_PREFIX = 'mmmq.calls_';
const callsAt = (parameter: number): string =>
  `pg_catalog.unnest(pg_catalog.string_to_array($${parameter}::pg_catalog.text, ' ')) AS id,
  pg_catalog.concat('${SETTING_PREFIX}', pg_catalog.left(id, 1)) AS setting`;
const WRITE_UNDONE = 'mmmq: a rollback to a savepoint has undone a write';
/** It fails, because not all adapters return rows. The transaction has to roll back anyway. */
const FAIL_IF_UNDONE = `SELECT pg_catalog.current_setting('${WRITE_UNDONE}') AS n
  WHERE EXISTS (SELECT FROM ${callsAt(1)} WHERE ${HAS_MARK})
    OR EXISTS (SELECT FROM ${callsAt(2)} WHERE NOT ${HAS_RECEIPT})`;

export type StatementOf = (isMarked: string) => string;

type Mark = readonly [setting: string, id: string];

/** One write. A held one can outlast the start of the next, so it has its own copy of the mark. */
interface Write {
  readonly statementOf: StatementOf;
  readonly values: readonly AppendValue[];
  readonly mark: Mark;
  /** The id that it leaves in place of the mark. */
  readonly nextId: string | undefined;
  /** Set if it runs only as the transaction's first write. */
  readonly isFirst: boolean;
}

/**
 * The application's transaction, as it was when a call began.
 *
 * The application may use its connection while a call is in progress, as when another branch of `Promise.all` fails and
 * it rolls back. The call's write would then commit on its own, or in the connection's next transaction. So the call
 * first adds its id to a transaction-local setting, and the write happens only if that mark is still there. The end of
 * the transaction removes the mark, and so does a rollback to an earlier savepoint.
 *
 * Create it before the call awaits anything.
 */
export class MarkedTransaction {
  readonly #transaction: OutboxTransaction;
  /** The writes that must come first. It never rejects. */
  readonly earlier: Promise<unknown> | undefined;
  #mark: Mark;
  readonly #marking: Promise<unknown>;
  readonly #mayBeInHook: () => boolean;
  /** What a released savepoint has started belongs to the transaction around it. */
  readonly #scope = scopeContext()?.scope?.innermostUncommitted;
  readonly #hasContext = scopeContext() !== undefined;
  /** Whether it joins while the hooks of the commit run, but is in none of them. They may have a savepoint open. */
  readonly #isBesideHooks =
    this.#scope?.phase === 'committing' && this.#scope.parent === undefined && scopeContext()?.isHook !== true;
  #keepsMark = false;
  /** The id that the next write leaves in place of the mark. */
  #nextId: string | undefined;
  /** Whether a savepoint was opened while the mark was on its way, so that the mark may be inside it. */
  #isOvertaken = false;
  /** Whether the adapter hides the number of the mark's rows. */
  #isModeHidden = false;

  /**
   * @param expectsDuplicate whether an application may catch a unique violation and go on. If the transaction has
   * written nothing else, its abort loses nothing, so it does not reject. {@link isSerializable} is unknown then.
   */
  constructor(transaction: OutboxTransaction, earlier?: Promise<unknown>, expectsDuplicate = false) {
    this.earlier = earlier;
    const id = randomUUID();
    this.#transaction = transaction;
    // A session never forgets a setting's name, so calls share sixteen. That keeps each list of marks short.
    this.#mark = [`${SETTING_PREFIX}${id[0]}`, id];
    const asksForWrites = expectsDuplicate && this.#scope?.watchesStatements === true;
    this.#mayBeInHook = watchForHook(transaction);
    this.#marking = this.#setMark(asksForWrites ? SET_MARK_FOR_DUPLICATE : SET_MARK);
    // The call may fail before it writes.
    this.#marking.catch(() => undefined);
  }

  /** By default a write removes the mark, so that the list stays short in a transaction with many calls. */
  allowSeveralWrites(): void {
    this.#keepsMark = true;
  }

  /**
   * A write that another follows replaces the mark with a new one. If a rollback to a savepoint undoes that write, the
   * next one then fails, and does not hide the loss.
   */
  setHasNextWrite(hasNext: boolean): void {
    this.#nextId = hasNext ? `${this.#mark[1][0]}${randomUUID().slice(1)}` : undefined;
  }

  /** A call that fails before it writes awaits this, so that it leaves no statement running on the connection. */
  async idle(): Promise<void> {
    await this.#marking.catch(() => undefined);
  }

  /** False too if the adapter hides the number of rows, or after a failure, which {@link write} then throws. */
  async isSerializable(): Promise<boolean> {
    return rowCountOf(await this.#marking.catch(() => undefined)) === SERIALIZABLE_MARK_ROWS;
  }

  /**
   * @param statementOf returns SQL that writes and returns one row if the given condition holds, and otherwise does
   * neither. The condition has parameters, so it must follow those of `values`.
   * @param server where the transaction must be. It is not checked if the adapter hides the number of rows.
   * @throws an error that `missingTransaction` explains if nothing was written for that reason, an
   * {@link OtherServerError}, or the driver's
   */
  async write(statementOf: StatementOf, values: readonly AppendValue[], server?: KnownServer): Promise<void> {
    const markRows = rowCountOf(await this.#marking);
    if (this.earlier !== undefined) await this.earlier;
    // The transaction may have written before it became read-only. A failed statement would then undo that.
    if (markRows === READ_ONLY_MARK_ROWS && this.#scope?.watchesStatements === true)
      throw Object.assign(new Error('the transaction is read-only'), { code: SqlState.READ_ONLY_TRANSACTION });
    const isFirst = markRows === UNWRITTEN_MARK_ROWS;
    const write: Write = { statementOf, values, mark: this.#mark, nextId: this.#nextId, isFirst };
    // A late write may run in an unrelated transaction, which an error would abort. So it fails on the server only if
    // the adapter hides the number of rows.
    this.#isModeHidden = !KNOWN_MARK_ROWS.includes(markRows);
    const isOrdered = server !== undefined && !this.#isModeHidden;
    const order = isOrdered ? new OrderedWrite(this.#transaction, server, this.#mayBeInHook) : undefined;
    let expected: string | undefined;
    try {
      if (!this.#isModeHidden) expected = await server?.last();
    } catch (error) {
      order?.end();
      throw error;
    }
    const writing = this.#isModeHidden ? this.#send(write, FAIL) : this.#writeOn(write, order, expected);
    const end = (): void => order?.end();
    writing.then(end, end);
    const noted = writing.then(() => this.#noteWrite(write));
    await unlessHeld(noted, undefined, this.#transaction, this.#scope);
    this.#mark = [write.mark[0], write.nextId ?? write.mark[1]];
  }

  /** Like {@link write}, for a statement whose only parameter is a JSON array of rows. */
  async writeRows(statementOf: StatementOf, rows: readonly object[], server: KnownServer): Promise<void> {
    return this.write(statementOf, [JSON.stringify(rows)], server);
  }

  async #setMark(text: string): Promise<unknown> {
    const depthOf = (): number => this.#transaction.nestingDepth?.() ?? 0;
    const depth = depthOf();
    try {
      // It cannot wait for a tick of its own, because a rollback could then come first.
      const answer = this.#query(sendOwn, text, this.#mark);
      const result = await unlessHeld(answer, MARK_ROWS, this.#transaction, this.#scope);
      this.#isOvertaken = depthOf() > depth || this.#isBesideHooks;
      return result;
    } catch (error) {
      throw markFailure(error);
    }
  }

  async #writeOn(write: Write, order: OrderedWrite | undefined, expected: string | undefined): Promise<void> {
    const sendTo = (server: string | undefined): Promise<number | undefined> => {
      const send = (): Promise<number | undefined> => this.#send(write, 'false', server);
      return order === undefined ? send() : order.attempt(server as string, send);
    };
    if ((await sendTo(expected)) !== 0) return;
    // Another statement may have written since the mark.
    if (write.isFirst) return this.#writeOn({ ...write, isFirst: false }, order, expected);
    if (order === undefined) throw new Error(CALL_OUTLIVED);
    await this.#assertMarked(write.mark);
    // The server is not the expected one, but the node's own may have restarted too.
    if ((await sendTo(await order.server.current(expected))) !== 0) return;
    await this.#assertMarked(write.mark);
    throw new OtherServerError();
  }

  /**
   * @param otherwise the SQL for the condition's value if it does not hold
   * @returns the number of rows
   */
  async #send(write: Write, otherwise: string, server?: string): Promise<number | undefined> {
    const { statementOf, values, mark, nextId, isFirst } = write;
    const all = [...values, ...mark];
    if (server !== undefined) all.push(server);
    // Some adapters need the parameters in the order of the text.
    const serverColumn = server === undefined ? '' : `, $${all.length}::pg_catalog.text AS server`;
    const isOnServer = server === undefined ? '' : `AND ${THIS_SERVER} = server`;
    if (nextId !== undefined) all.push(nextId);
    const nextColumn = nextId === undefined ? '' : `, $${all.length}::pg_catalog.text AS next_id`;
    const endMark = this.#isOvertaken ? replaceMark(RECEIPT) : REMOVE_MARK;
    const useMark = nextId === undefined ? endMark : replaceMark('next_id');
    const isMarked = `(SELECT CASE WHEN ${HAS_MARK} ${isOnServer}${isFirst ? ` AND ${IS_UNWRITTEN}` : ''}
      THEN ${this.#keepsMark ? 'true' : useMark}
      ELSE ${otherwise} END FROM ${callAt(values.length + 1, serverColumn + nextColumn)})`;
    return rowCountOf(await this.#query(sendOwnAlone, statementOf(isMarked), all, isFirst));
  }

  #noteWrite({ mark: [, id], nextId }: Write): void {
    const scope = this.#scope;
    if (this.#keepsMark || scope === undefined) return;
    const hasReceipt = this.#isOvertaken && nextId === undefined;
    if (scope.isOpen) {
      scope.finishedWrites ??= new RemovedMarks();
      scope.finishedWrites.add(id, hasReceipt);
    } else if (this.#isBesideHooks && scope.isIn(this.#transaction) === true) {
      const writes = new RemovedMarks();
      writes.add(id, hasReceipt);
      scope.requireKept(writes, this.#transaction);
    }
  }

  async #assertMarked(mark: Mark): Promise<void> {
    const result = await this.#query(sendOwnAlone, `SELECT 1 AS n FROM ${callAt(1)} WHERE ${HAS_MARK}`, mark);
    if (rowCountOf(result) === 0) throw new Error(CALL_OUTLIVED);
  }

  /** @param send is used only in a tracked transaction, which waits for the call */
  #query(send: typeof sendOwn, text: string, values: readonly AppendValue[], isFirst = false): Promise<unknown> {
    const transaction = this.#transaction;
    if (!this.#hasContext) return sendWatched(transaction, () => transaction.query(text, values));
    const answer = (this.#scope?.isOpen === true ? send : sendOwn)(transaction, text, values);
    const followsSuccess = text !== SET_MARK && text !== SET_MARK_FOR_DUPLICATE;
    return Promise.resolve(answer).catch((error: unknown) => this.#onFailure(error, followsSuccess, isFirst));
  }

  #onFailure(error: unknown, followsSuccess: boolean, isFirst: boolean): never {
    const phase = this.#scope?.phase;
    // The statement has followed the COMMIT. The pool may then close the connection, which is not the call's failure.
    if ((phase === 'committing' || phase === 'committed') && this.#transaction.isOpen?.() === false)
      throw new Error(CALL_OUTLIVED, { cause: error });
    const { sqlState } = serverErrorOf(error);
    // If the adapter hides the mode, this is the only sign that the transaction has nothing to lose.
    const isReadOnly = this.#isModeHidden && sqlState === SqlState.READ_ONLY_TRANSACTION;
    const isHarmless = isFirst && sqlState === UNIQUE_VIOLATION;
    if (!isReadOnly)
      this.#scope?.noteFailedStatement({ error, transaction: this.#transaction, followsSuccess, isHarmless });
    throw error;
  }
}

/**
 * A rollback to a savepoint between a call's mark and its write undoes the write, and so brings the mark back. If the
 * savepoint has overtaken the mark too, the rollback removes the call's receipt.
 */
class RemovedMarks implements FinishedWrites {
  readonly #ids: string[] = [];
  readonly #idsWithReceipt: string[] = [];

  add(id: string, hasReceipt: boolean): void {
    if (hasReceipt) this.#idsWithReceipt.push(id);
    else this.#ids.push(id);
  }

  async isAnyUndone(transaction: OutboxTransaction): Promise<boolean> {
    if (transaction.isOpen?.() === false) return false;
    try {
      await sendOwnAlone(transaction, FAIL_IF_UNDONE, [this.#ids.join(' '), this.#idsWithReceipt.join(' ')]);
      return false;
    } catch (error) {
      const { sqlState } = serverErrorOf(error);
      if (sqlState === SqlState.UNDEFINED_OBJECT) return true;
      // The application has ended its transaction, or has handled the failure that aborted it.
      if (missingTransaction(error) !== undefined) return false;
      if (sqlState === SqlState.FAILED_TRANSACTION) return false;
      throw error;
    }
  }
}

/** Prisma returns a count, TypeORM the rows, and the others an object with the rows. */
export function rowCountOf(result: unknown): number | undefined {
  if (typeof result === 'number') return result;
  const rows = Array.isArray(result) ? result : (result as { readonly rows?: unknown } | null | undefined)?.rows;
  return Array.isArray(rows) ? rows.length : undefined;
}
