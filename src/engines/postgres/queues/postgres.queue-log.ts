import { randomBytes, randomUUID } from 'node:crypto';
import { serverErrorOf } from '../../../common/postgres/index.js';
import {
  type AppendOutcome,
  conflictError,
  ErrorCode,
  type LogEntry,
  type LogUsage,
  MmmqError,
  type Payload,
  type QueueLog,
  QUEUES_LOG,
  type ReadLimits,
  type SharedLog,
} from '../../../core/index.js';
import { byteaArray, textArray } from '../array-values.js';
import { COMMIT_AND_CHAIN, Database, type EngineLogger, standbyBarrier, writeFailure } from '../database.js';
import { checksumOf, entriesOf } from '../entries.js';
import type { Row, Statement, Value } from '../pipeline.js';
import type { PostgresOptions } from '../postgres.options.js';
import type { Mark } from '../postgres.topic-log.js';
import { prepareQueues } from '../schema/index.js';
import { AppendWatch } from './append-watch.js';
import { EntryCache } from './entry-cache.js';
import { NodeRegistry } from './node-registry.js';
import { Turns } from './turns.js';

/** The result of `queues_head`. `append_queues` adds the last two fields. */
interface Head {
  readonly first: Mark;
  readonly next: Mark;
  readonly isContinued: boolean;
  readonly nowMs: number;
  readonly hasStandby: boolean;
  readonly isTurnTaken?: boolean;
  /** The position after the append, if it was stored. */
  readonly storedTo?: number;
}

const ORIGIN: Mark = { offset: 0, position: 0 };
/** The jobs after one that is taken are usually taken next. */
const READ_AHEAD: ReadLimits = { maxCount: 256, maxBytes: 256 * 1024 };
const NEWS: ReadLimits = { maxCount: 4_000, maxBytes: 1024 * 1024 };
/** Extends the timeout for the largest entry. */
const READ_CALL = { bytes: 4 * 1024 * 1024 };
const TRIM_STEP = { count: 10_000, bytes: 32 * 1024 * 1024 };
/** Extends the timeout of the wait in line by ten seconds. */
const TURN_WAIT = { bytes: 10 * 1024 * 1024, isPatient: true };
/** A schema, table or function is missing, as after a restore from before the first queue. */
const UNPREPARED = ['3F000', '42P01', '42883'];
/** After any other error of the server, the transaction has certainly not committed. */
const MAY_HAVE_COMMITTED = /^(08|57|40003|EPIPE)/;

/**
 * One node's view of the log `@queues`. Each call names the end that the node has seen, and the server checks that the
 * log continues it. So a restore is noticed whenever it happens. See docs/internals/job-queues.md.
 */
export class PostgresQueueLog implements QueueLog, SharedLog {
  readonly nodes: NodeRegistry;
  /** Increases when the database has lost entries that this node has seen. */
  history = 0;
  private readonly turns: Turns;
  private readonly barrier = standbyBarrier(randomUUID());
  private cache = new EntryCache();
  /** The newest request for entries that the cache lacked, while it is in flight. */
  private reading: { readonly from: number; readonly to: number; readonly ended: Promise<unknown> } | undefined;
  private watch: AppendWatch | undefined;
  private first = ORIGIN;
  private next = ORIGIN;
  /** The last append that failed and may have committed. */
  private doubt: { readonly at: Mark; readonly id: Buffer } | undefined;
  private isPrepared = false;
  private clockOffsetMs = 0;
  private closing: Promise<void> | undefined;

  private constructor(
    private readonly database: Database,
    private readonly logger: EngineLogger,
  ) {
    this.turns = new Turns(database);
    this.nodes = new NodeRegistry(database);
  }

  /** Creates or migrates the schema. @throws {MmmqError} with the remedy */
  static async open(options: PostgresOptions, logger: EngineLogger): Promise<PostgresQueueLog> {
    const log = new PostgresQueueLog(new Database(options, logger), logger);
    try {
      await log.refresh(false);
    } catch (error) {
      await log.close();
      throw error;
    }
    return log;
  }

  get shared(): this {
    return this;
  }

  get firstOffset(): number {
    return this.first.offset;
  }

  get nextOffset(): number {
    return this.next.offset;
  }

  get usage(): LogUsage {
    return { bytes: this.next.position - this.first.position, segments: 1 };
  }

  get isContended(): boolean {
    return this.turns.areNeeded;
  }

  get isInDoubt(): boolean {
    return this.doubt !== undefined;
  }

  nowMs(): number {
    return Math.floor(this.clockOffsetMs + performance.now());
  }

  follow(check: () => Promise<void>): void {
    this.watch ??= new AppendWatch(this.database.options, () => this.nextOffset, check);
  }

  async refresh(willAppend: boolean): Promise<void> {
    this.endTurn();
    if (!this.isPrepared) await prepareQueues(this.database, this.logger);
    this.isPrepared = true;
    const { turns, nextOffset: from } = this;
    const read = this.readStatement(from, NEWS);
    const hasTurn = willAppend && turns.areNeeded;
    const rows = await (hasTurn ? this.call([turns.request, COMMIT_AND_CHAIN, read], TURN_WAIT) : this.call([read]));
    const turn = hasTurn ? rows.shift()?.[0] : undefined;
    const head = headOf(rows.shift());
    if (typeof turn === 'string') turns.begin(turn, head.next.offset > from);
    await this.untilSafe(head);
    if (head.isContinued) this.cache.add(entriesOf(rows, from));
    else this.startOver();
    this.advance(head);
  }

  endTurn(): void {
    this.turns.release();
  }

  async appendAt(offset: number, payloads: readonly Payload[]): Promise<AppendOutcome> {
    const { next: at, turns } = this;
    const conflict = (): AppendOutcome => ({ offsets: [], failure: conflictError(QUEUES_LOG) });
    if (offset !== at.offset) return conflict();
    const id = randomBytes(16);
    const onOutcome = turns.attempt();
    try {
      const { statement, entries, checksum } = appendOf(at, turns.use(), payloads, id);
      const head = headOf((await this.call([statement], statement))[0]);
      onOutcome(head.storedTo !== undefined ? 'stored' : head.isTurnTaken === true ? 'turn-taken' : 'lost');
      if (head.storedTo === undefined) return conflict();
      this.cache.add(entries);
      this.advance({ ...head, next: { offset: offset + entries.length, position: head.storedTo, checksum } });
      return { offsets: entries.map((entry) => entry.offset) };
    } catch (error) {
      const { sqlState } = serverErrorOf(error);
      if (sqlState === undefined || MAY_HAVE_COMMITTED.test(sqlState)) this.doubt = { at, id };
      return this.isPrepared ? { offsets: [], failure: writeFailure(error) } : conflict();
    }
  }

  /** The filler takes the append's place, so that a request that is still on its way can no longer be stored. */
  async settle(filler: Payload): Promise<boolean | undefined> {
    if (this.doubt === undefined) return false;
    const { at, id } = this.doubt;
    if (!this.isPrepared) await this.refresh(false);
    const rows = await this.call([
      { ...appendOf(at, null, [filler], randomBytes(16)).statement, isReturned: true },
      {
        text: `SELECT message_id = $3 FROM messages
          WHERE topic_id = (SELECT id FROM topics WHERE name = $1) AND log_offset = $2`,
        values: [QUEUES_LOG, at.offset, id],
      },
    ]);
    const head = headOf(rows[0]);
    await this.untilSafe(head);
    this.doubt = undefined;
    return at.offset < head.first.offset ? undefined : rows[1]?.[0] === 't';
  }

  async read(offset: number, limits: ReadLimits): Promise<readonly LogEntry[]> {
    // A worker's slots take neighbouring jobs at the same time, and each would read the same entries ahead.
    if (this.reading !== undefined && offset >= this.reading.from && offset < this.reading.to) await this.reading.ended;
    this.assertNotTrimmed(offset);
    const maxCount = Math.min(limits.maxCount, this.nextOffset - offset);
    if (maxCount <= 0) return [];
    const cached = this.cache.read(offset, { ...limits, maxCount });
    if (cached.length > 0) return cached;
    const ahead = Math.min(Math.max(maxCount, READ_AHEAD.maxCount), this.nextOffset - offset);
    const maxBytes = maxCount < READ_AHEAD.maxCount ? READ_AHEAD.maxBytes : limits.maxBytes;
    const fetched = this.fetch(offset, { maxCount: ahead, maxBytes });
    const reading = (this.reading = { from: offset, to: offset + ahead, ended: fetched.catch(() => undefined) });
    try {
      return (await fetched).slice(0, maxCount);
    } finally {
      if (this.reading === reading) this.reading = undefined;
    }
  }

  private async fetch(offset: number, limits: ReadLimits): Promise<readonly LogEntry[]> {
    const { history } = this;
    const [row, ...rows] = await this.call([this.readStatement(offset, limits)], READ_CALL);
    const head = headOf(row);
    if (offset < head.first.offset) await this.untilSafe(head);
    // The entries are those of another history. The next refresh starts over.
    if (!head.isContinued || history !== this.history) throw conflictError(QUEUES_LOG);
    // Both ends move, because the copies of what was trimmed are at the end.
    if (offset < head.first.offset) this.advance(head);
    this.assertNotTrimmed(offset);
    const entries = entriesOf(rows, offset);
    this.cache.add(entries);
    return entries.length > 0 ? entries : [{ offset, corruption: 'its row is missing from the table messages' }];
  }

  async trim(offset: number): Promise<number> {
    const { history } = this;
    let deleted = 0;
    while (history === this.history && this.firstOffset < offset) {
      const [row] = await this.call(
        [
          {
            text: 'SELECT * FROM trim_queues($1, $2, $3, $4, $5, $6)',
            values: [...valuesOf(this.next), offset, TRIM_STEP.count, TRIM_STEP.bytes],
          },
        ],
        TRIM_STEP,
      );
      const [first = Infinity, position = 0, bytes = 0] = row?.map(Number) ?? [];
      // Another node has trimmed further. The next refresh brings that, together with its copies.
      if (first > offset || history !== this.history) break;
      if (first > this.first.offset) this.first = { offset: first, position };
      deleted += bytes;
    }
    return deleted;
  }

  /** SQL has no function for the free space of the server's disk. */
  async freeBytes(): Promise<undefined> {
    return undefined;
  }

  close(): Promise<void> {
    return (this.closing ??= this.shutDown());
  }

  private async shutDown(): Promise<void> {
    this.endTurn();
    await Promise.all([this.watch?.stop(), this.nodes.stop()]);
    await this.database.close();
  }

  private async call(statements: readonly Statement[], options: { readonly bytes?: number } = {}): Promise<Row[]> {
    try {
      return await this.database.transaction(statements, options);
    } catch (error) {
      if (UNPREPARED.includes(serverErrorOf(error).sqlState ?? '')) this.isPrepared = false;
      throw error;
    }
  }

  private readStatement(from: number, { maxCount, maxBytes }: ReadLimits): Statement {
    const values = [...valuesOf(this.next), from, from + maxCount, Math.floor(Math.min(maxBytes, NEWS.maxBytes))];
    return { text: 'SELECT * FROM read_queues($1, $2, $3, $4, $5, $6)', values };
  }

  /** A commit is visible before it is safe if its wait for a standby was cancelled, or the server has restarted. */
  private async untilSafe({ hasStandby, next, isContinued }: Head): Promise<void> {
    if (hasStandby && (!isContinued || next.offset > this.nextOffset)) await this.call(this.barrier);
  }

  /** Responses can overtake each other, so an end never moves back. */
  private advance({ first, next, nowMs }: Head): void {
    if (first.offset > this.first.offset) this.first = first;
    if (next.offset > this.next.offset) this.next = next;
    this.clockOffsetMs = nowMs - performance.now();
  }

  private startOver(): void {
    this.logger.error(
      `${this.database.name} has lost committed changes to jobs, as after a failover to an asynchronous standby or ` +
        'a restore; the queues continue with what is left: later jobs are missing, and finished ones may run again',
    );
    this.history += 1;
    this.first = this.next = ORIGIN;
    this.cache = new EntryCache();
  }

  private assertNotTrimmed(offset: number): void {
    if (offset >= this.firstOffset) return;
    const reason = `offset ${offset} of ${QUEUES_LOG} was deleted; the first offset is ${this.firstOffset}`;
    throw new MmmqError(ErrorCode.TRIMMED, reason);
  }
}

function valuesOf({ offset, position, checksum }: Mark): Value[] {
  return [offset, position, checksum ?? null];
}

function headOf(row: Row | undefined): Head {
  return JSON.parse(row?.at(-1) as string) as Head;
}

/** @param id marks the first entry. Two nodes can encode the same bytes, so only it tells whose append was stored. */
function appendOf(
  at: Mark,
  turn: string | null,
  payloads: readonly Payload[],
  id: Buffer,
): { statement: Statement & { readonly bytes: number }; entries: LogEntry[]; checksum: number | undefined } {
  const { value, elements } = byteaArray(payloads);
  const checksums = elements.map((bytes) => checksumOf(bytes as Buffer));
  return {
    statement: {
      text: 'SELECT append_queues($1, $2, $3, $4, $5, $6, $7)',
      values: [...valuesOf(at), turn, value, textArray(checksums), id],
      bytes: value.length,
    },
    entries: elements.map((payload, index) => ({ offset: at.offset + index, payload: payload as Buffer })),
    checksum: checksums.at(-1),
  };
}
