import { backoffMs, clearTimeout, Coalescer, monotonicMs, pause, setTimeout } from '../../common/async/index.js';
import type { MarkedTransaction } from '../../common/postgres/index.js';
import {
  type AttemptId,
  type CallId,
  type ClientOptions,
  HIGHEST_LIMITS,
  type JobTransactions,
  type OperationName,
  type QueueCall,
  type QueueLimits,
  type StoredCompletion,
} from '../model/index.js';
import { parse } from '../protocol/index.js';
import { WRITE_INLINE_BYTES } from './answers.js';
import { IntakeWriter } from './intake-writer.js';
import type { JobDatabase } from './job-database.js';
import { keyOf } from './row.codec.js';
import type { Call } from './rule-run.js';
import { INTAKE_PAGE } from './schema/index.js';
import { type StoredCall, takeIn } from './stored-call.js';

/** What a new process does at its start or for a request, and can do later without its result. */
export const DEFERRABLE: ReadonlySet<OperationName> = new Set([
  'addJobs',
  'addFlow',
  'upsertScheduler',
  'setMeta',
  'setGroupLimits',
  'setLimitsOfGroup',
] as const);

/** The limits were checked at the insert. */
const NO_LIMITS: QueueLimits = { ...HIGHEST_LIMITS, maxJobs: Infinity };
/** The pause grows with the age of the newest add. After `forMs`, only the polls of workers look for its jobs. */
const LOOK = { firstMs: 3, shareOfAge: 0.4, maxMs: 200, forMs: 5_000 };
/**
 * How long after the queue's last lease a node may get the next. A node that adds jobs rests a little, so that a step
 * holds several. Any other node helps only if that one seems to be gone. A waiting call does not rest.
 */
const REST_MS = { caller: 0, adder: 10, helper: 100 };
/** Each response of a busy queue shows rows, and its adders nearly always take them in. */
const OFFER_EVERY_MS = 250;
/** Between a waiting call's looks at the rows that another node is taking in. */
const WAIT_BACKOFF = { initialMs: 3, maxMs: 50 };

const READ_CALLS = 'SELECT id, call FROM job_intake WHERE id = ANY ($1) AND call IS NOT NULL ORDER BY id';

type CallRow = readonly [id: string, call: string];

/** What `job_lease_intake` returns. */
interface Page {
  readonly ids: readonly string[];
  /** Whether further rows may follow. */
  readonly isFull: boolean;
  /** Whether this node is to run them. */
  readonly isLeased?: true;
  /** Null if they are too large to come with the lease. */
  readonly calls?: readonly CallRow[] | null;
}

export interface IntakeDependencies {
  readonly database: JobDatabase;
  submit(call: Call, batcherName: string): Promise<unknown>;
  inBackground(work: () => void): void;
}

/** Runs the calls that {@link IntakeWriter} has stored in `job_intake`. One step runs a call and deletes its row. */
export class Intake implements JobTransactions {
  readonly #writer: IntakeWriter;
  readonly #runs = new Map<string, Coalescer<number, void>>();
  /** The queues for which this node has just offered its help. */
  readonly #offered = new Set<string>();
  /** The calls of this node that it has not seen committed, by queue and token, each with the time of its insert. */
  readonly #expected = new Map<string, Map<string, number>>();
  readonly #timers = new Map<string, NodeJS.Timeout>();
  #isClosed = false;

  constructor(private readonly dependencies: IntakeDependencies) {
    this.#writer = new IntakeWriter(dependencies.database);
  }

  /** Call it at startup, and when the database has been restarted or restored. Never rejects. */
  checkServer(): Promise<void> {
    return this.#writer.server.refresh();
  }

  client(transaction: MarkedTransaction, limits: QueueLimits): QueueCall {
    return async (name, queue, ...args) => {
      const { stored, result } = await this.#writer.add(transaction, { name, queue, args, limits });
      this.#expect(stored);
      return result as never;
    };
  }

  complete(transaction: MarkedTransaction, attempt: AttemptId, completion: StoredCompletion): Promise<void> {
    return this.#writer.complete(transaction, attempt, completion);
  }

  /** Stores a call for the time after the conversion. @returns the result that it would have on empty queues */
  defer(
    name: OperationName,
    queue: string,
    args: unknown[],
    { limits }: ClientOptions,
    callId?: CallId,
  ): Promise<unknown> {
    return this.#writer.defer({ name, queue, args, limits, callId });
  }

  /** Resolves when the calls of the queue that have committed by now have run. The empty name stands for all queues. */
  run(queue: string): Promise<void> {
    return this.#run(queue, REST_MS.caller);
  }

  /** Call it when a response shows rows. The next response or poll repeats what fails. */
  runSoon(queue: string): void {
    if (this.#isClosed || this.#runs.has(queue) || this.#offered.has(queue)) return;
    this.#offered.add(queue);
    this.dependencies.inBackground(() => {
      setTimeout(() => this.#offered.delete(queue), OFFER_EVERY_MS).unref();
      this.#run(queue, REST_MS.helper).catch(() => undefined);
    });
  }

  /** Looks once more for this node's own rows, so that they need not wait for a poll. Never rejects. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const timer of this.#timers.values()) clearTimeout(timer);
    await Promise.allSettled([...this.#expected.keys()].map((queue) => this.run(queue)));
    await Promise.all([...this.#runs.values()].map((runs) => runs.idle()));
  }

  /** No notification tells of the commit, so the node looks for its rows. */
  #expect([token, , queue]: StoredCall): void {
    const expected = this.#expected.get(queue) ?? new Map<string, number>();
    expected.set(token, monotonicMs());
    this.#expected.set(queue, expected);
    if (!this.#timers.has(queue)) this.dependencies.inBackground(() => this.#lookAfter(LOOK.firstMs, queue));
  }

  #lookAfter(pauseMs: number, queue: string): void {
    if (this.#isClosed) return;
    const again = (): void => this.#lookAgain(queue);
    const timer = setTimeout(() => void this.#run(queue, REST_MS.adder).then(again, again), pauseMs);
    this.#timers.set(queue, timer.unref());
  }

  #lookAgain(queue: string): void {
    const expected = this.#expected.get(queue) as Map<string, number>;
    // The row of a transaction that has rolled back never appears.
    for (const [token, atMs] of expected) {
      if (monotonicMs() - atMs < LOOK.forMs) break;
      expected.delete(token);
    }
    const newestMs = [...expected.values()].at(-1);
    if (newestMs === undefined) {
      this.#expected.delete(queue);
      this.#timers.delete(queue);
      return;
    }
    const ageMs = monotonicMs() - newestMs;
    this.#lookAfter(Math.min(LOOK.maxMs, LOOK.firstMs + LOOK.shareOfAge * ageMs), queue);
  }

  async #run(queue: string, restMs: number): Promise<void> {
    const runs = this.#runs.get(queue) ?? new Coalescer((rests) => this.#runPages(queue, Math.min(...rests)));
    this.#runs.set(queue, runs);
    const run = runs.run(restMs);
    const last = runs.idle();
    const forget = (): void => {
      if (runs.idle() === last) this.#runs.delete(queue);
    };
    void last.then(forget);
    await run;
  }

  async #runPages(queue: string, restMs: number): Promise<void> {
    let page = await this.#lease(queue, restMs);
    // New rows may keep arriving, so a call waits only for those that it has found first.
    let awaited: ReadonlySet<string> | undefined;
    let waits = 0;
    for (;;) {
      if (page.isLeased) await this.#runPage(page, `intake ${queue}`);
      else if (restMs !== REST_MS.caller) return;
      if (!page.isFull) {
        const ids = awaited ?? new Set(page.ids);
        if (page.isLeased || !page.ids.some((id) => ids.has(id))) return;
        awaited = ids;
      }
      if (!page.isLeased) {
        waits += 1;
        await pause(backoffMs(waits, WAIT_BACKOFF));
      }
      page = await this.#lease(queue, REST_MS.caller);
    }
  }

  async #lease(queue: string, restMs: number): Promise<Page> {
    const { database } = this.dependencies;
    const values = [await database.ready(), keyOf(queue), restMs];
    const [row] = await database.query('SELECT job_lease_intake($1, $2, $3)', values, INTAKE_PAGE.bytes);
    return JSON.parse(row?.[0] as string) as Page;
  }

  async #runPage({ ids, calls }: Page, batcherName: string): Promise<void> {
    const { database } = this.dependencies;
    const rows = calls ?? (await database.query(READ_CALLS, [`{${ids.join()}}`], INTAKE_PAGE.bytes));
    const results = await Promise.allSettled(rows.map((row) => this.#runRow(row as CallRow, batcherName)));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  async #runRow([id, json]: CallRow, batcherName: string): Promise<void> {
    const { database, submit } = this.dependencies;
    const stored = parse(json) as StoredCall;
    const [token, name, queue] = stored;
    const call: Call = {
      queue,
      rule: (tx, state) => takeIn(tx, state, id, stored),
      limits: NO_LIMITS,
      inlineBytes: WRITE_INLINE_BYTES,
      waitsForIntake: false,
      waitsForDrains: true,
    };
    const problem = await submit(call, batcherName);
    if (problem !== undefined)
      database.logger.error(`${name} on ${queue} was accepted earlier, but failed: ${String(problem)}`);
    this.#expected.get(queue)?.delete(token);
  }
}
