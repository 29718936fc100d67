import { expect } from '@jest/globals';
import { WaitEnd } from '../../../src/foundation/common/async/index.js';
import {
  type AppendOutcome,
  bytesOf,
  conflictError,
  ErrorCode,
  type LogEntry,
  MmmqError,
  type Payload,
  type QueueLog,
  QUEUES_LOG,
  type ReadLimits,
} from '../../../src/foundation/core/index.js';
import {
  ANY_AGE,
  DEFAULT_LIMITS,
  type Finish,
  type NewJob,
  type QueueCall,
  type Taker,
} from '../../../src/jobs/queues/model/index.js';
import { MetadataRow, type StoreState } from '../../../src/jobs/queues/model/state/index.js';
import { QueueStore, type QueueStoreOptions } from '../../../src/jobs/queues/store/index.js';
import { Replay } from '../../../src/jobs/queues/store/log/index.js';
import type { IndexOptions } from '../../../src/jobs/queues/store/row-index/index.js';
import { fileEngine, type TestEngineOptions } from '../../support/file-engine.js';

export const QUEUE = 'bull:a';
export const TAKER: Taker = { token: 'worker', lockMs: 3_600_000 };

export function newJob(name: string, data: string, more: Partial<NewJob> = {}): NewJob {
  return {
    id: undefined,
    name,
    data,
    options: {},
    timestamp: Date.now(),
    delay: 0,
    priority: 0,
    isLifo: false,
    ...more,
  };
}

export function finishOf(id: string, isKept: boolean, next?: Taker): Finish {
  const keep = isKept ? {} : { count: 0 };
  return { id, token: TAKER.token, finishedOn: Date.now(), keep, maxMetricPoints: undefined, next };
}

/** A store with a producer's and a worker's connection. */
export class TestStore {
  readonly call: QueueCall;
  readonly work: QueueCall;
  /** The storage errors that the worker has been told of. */
  readonly heldBy: Error[] = [];
  readonly #end = new WaitEnd();

  private constructor(
    readonly store: QueueStore,
    readonly log: QueueLog,
    readonly logged: readonly string[],
    isHasty: boolean,
  ) {
    const onError = (error: Error): void => {
      this.heldBy.push(error);
      if (isHasty) setImmediate(() => this.#retryNow());
    };
    this.call = store.client({ limits: { ...DEFAULT_LIMITS, ages: ANY_AGE } });
    this.work = store.client({ limits: DEFAULT_LIMITS, storageRetry: { signal: this.#end, onError } });
  }

  /** @param isHasty whether a held call is repeated once without a pause */
  static async open(log: QueueLog, isHasty = false, options: Partial<QueueStoreOptions> = {}): Promise<TestStore> {
    const logged: string[] = [];
    const note = (message: string): void => void logged.push(message);
    return new TestStore(
      await QueueStore.open(log, { logger: { warn: note, error: note }, ...options }),
      log,
      logged,
      isHasty,
    );
  }

  static async onFiles(
    rootDir: string,
    options: TestEngineOptions,
    index?: IndexOptions,
    stepBytes?: number,
  ): Promise<TestStore> {
    const { engine } = fileEngine(rootDir, options);
    await engine.open();
    const log = await engine.create(QUEUES_LOG).catch(async (error: unknown) => {
      await engine.close();
      throw error;
    });
    return TestStore.open(
      {
        get firstOffset() {
          return log.firstOffset;
        },
        get nextOffset() {
          return log.nextOffset;
        },
        get usage() {
          return log.usage;
        },
        appendAt: async (offset, payloads, appendOptions) =>
          offset === log.nextOffset
            ? log.append(payloads, undefined, appendOptions)
            : { offsets: [], failure: conflictError(QUEUES_LOG) },
        read: (offset, limits) => log.read(offset, limits),
        trim: (offset) => log.trim(offset),
        freeBytes: () => engine.freeBytes(),
        close: () => engine.close(),
      },
      false,
      { index, stepBytes },
    );
  }

  close(): Promise<void> {
    this.#end.end();
    return this.store.close();
  }

  /** Aborting any worker's signal makes the store look at all held calls. */
  #retryNow(): void {
    const signal = new WaitEnd();
    this.store.client({ limits: DEFAULT_LIMITS, storageRetry: { signal, onError: () => undefined } });
    signal.end();
  }
}

/** A log in memory that a test can delay, fail and damage. It outlives its stores. */
export class ScriptedLog implements QueueLog {
  firstOffset = 0;
  /** An entry that is undefined is corrupt. */
  payloads: (Buffer | undefined)[] = [];
  appendCount = 0;
  free: number | undefined;
  /** Runs before each operation takes effect. It may throw, except for an append. */
  before: (operation: 'append' | 'read' | 'trim') => Promise<unknown> | void = () => undefined;
  /** Makes an append fail after this many of its entries. */
  tear: (count: number) => { kept: number; failure: MmmqError } | undefined = () => undefined;
  /** Where a trim ends, as if a segment began there. */
  segmentStart: (offset: number) => number = (offset) => offset;

  get nextOffset(): number {
    return this.firstOffset + this.payloads.length;
  }

  get usage(): QueueLog['usage'] {
    return { bytes: this.payloads.reduce((sum, payload) => sum + (payload?.length ?? 0), 0), segments: 1 };
  }

  copy(): ScriptedLog {
    return Object.assign(new ScriptedLog(), { firstOffset: this.firstOffset, payloads: [...this.payloads] });
  }

  async appendAt(offset: number, payloads: readonly Payload[]): Promise<AppendOutcome> {
    this.appendCount += 1;
    await this.before('append');
    if (offset !== this.nextOffset) return { offsets: [], failure: conflictError(QUEUES_LOG) };
    const torn = this.tear(payloads.length);
    const offsets = payloads
      .slice(0, torn?.kept)
      .map((each) => this.firstOffset + this.payloads.push(bytesOf(each)) - 1);
    return torn === undefined ? { offsets } : { offsets, failure: torn.failure };
  }

  async read(offset: number, { maxCount }: ReadLimits): Promise<readonly LogEntry[]> {
    await this.before('read');
    const from = offset - this.firstOffset;
    if (from < 0) throw new MmmqError(ErrorCode.TRIMMED, `offset ${offset} was trimmed`);
    return this.payloads
      .slice(from, from + maxCount)
      .map((payload, n) =>
        payload === undefined ? { offset: offset + n, corruption: 'bad checksum' } : { offset: offset + n, payload },
      );
  }

  async trim(offset: number): Promise<number> {
    await this.before('trim');
    const { bytes } = this.usage;
    this.firstOffset += this.payloads.splice(0, this.segmentStart(offset) - this.firstOffset).length;
    return bytes - this.usage.bytes;
  }

  async freeBytes(): Promise<number | undefined> {
    return this.free;
  }

  async close(): Promise<void> {}
}

/** Every row in its order, with its place in the log, and the counts that are derived from the rows. */
export function dump(state: StoreState): string[] {
  const stored = (key: string, value: unknown): unknown =>
    key === 'cached' || key === 'expiresAtRunningMs' ? undefined : value;
  const tablesOf = new Map<string, Set<string>>();
  state.forEachRow((name, row) => {
    if (!tablesOf.has(name)) tablesOf.set(name, new Set());
    if (row instanceof MetadataRow) tablesOf.get(name).add(JSON.stringify([row.table, row.owner]));
  });
  const rows = [...new Set([...tablesOf.keys(), ...state.queueNames()])].toSorted().flatMap((queueName) => {
    const queue = state.queue(queueName);
    const tables = [...tablesOf.get(queueName)].map((names) => JSON.parse(names));
    const lists = [
      ...Object.values(queue.lists).map((list) => list.slice()),
      ...tables.toSorted().map(([name, owner]) => queue.table(name, owner).rows.slice()),
    ];
    return [
      `${queue.name} has ${queue.jobs.size} and ${queue.noteCount}`,
      ...lists.flat().map((row) => JSON.stringify(row, stored)),
    ];
  });
  return [...rows, [state.jobCount, state.lockCount, state.liveBytes, state.activeSuspects.size].join()];
}

/** The state that a restart would find in an undamaged log. */
export async function replayOf(log: QueueLog): Promise<StoreState> {
  const logged: string[] = [];
  const note = (message: string): void => void logged.push(message);
  const replay = new Replay(log, { warn: note, error: note });
  await replay.readOn();
  expect(logged).toEqual([]);
  return replay.state;
}
