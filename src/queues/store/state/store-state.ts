import { GroupIndex } from './group-index.js';
import {
  type Job,
  JOB_STATES,
  JobRow,
  type JobState,
  type Json,
  logBytesOf,
  type MetadataRow,
  QUEUE_OWNER,
  type Row,
} from './rows.js';
import type { QueueState, RuleState } from './rule-state.js';
import { SortedRows } from './sorted-rows.js';

/** Holds the notes of the store itself. The name of a real queue contains a colon. */
export const STORE_QUEUE = '';

export class Table<Value extends Json = Json> {
  readonly byKey = new Map<string, MetadataRow<Value>>();
  readonly rows = new SortedRows<MetadataRow<Value>>();
  /** The sum of the values that are numbers. */
  total = 0;
  logBytes = 0;
}

const NO_TABLE = new Table();

/** All rows of one queue. Only {@link StoreState.replace} changes them. */
export class FullQueue implements QueueState {
  readonly jobs = new Map<string, Job>();
  readonly lists = Object.fromEntries(JOB_STATES.map((state) => [state, new SortedRows<Job>()])) as Readonly<
    Record<JobState, SortedRows<Job>>
  >;
  /** By owner, then by name. No table is empty. */
  readonly tables = new Map<string, Map<string, Table>>();
  groups: GroupIndex | undefined = undefined;

  constructor(readonly name: string) {}

  get isEmpty(): boolean {
    return this.jobs.size === 0 && this.tables.size === 0;
  }

  table<Value extends Json = Json>(name: string, owner: string = QUEUE_OWNER): Table<Value> {
    return (this.tables.get(owner)?.get(name) ?? NO_TABLE) as Table<Value>;
  }

  note<Value extends Json = Json>(
    table: string,
    key: string,
    owner: string = QUEUE_OWNER,
  ): MetadataRow<Value> | undefined {
    return this.table<Value>(table, owner).byKey.get(key);
  }

  notesOf(owner: string): MetadataRow[] {
    const tables = this.tables.get(owner);
    return tables === undefined ? [] : [...tables.values()].flatMap((table) => table.rows.slice());
  }

  current(row: Row): Row | undefined {
    return row instanceof JobRow ? this.jobs.get(row.key) : this.note(row.table, row.key, row.owner);
  }

  forEachRow(visit: (row: Row) => void): void {
    for (const job of this.jobs.values()) visit(job);
    for (const tables of this.tables.values())
      for (const table of tables.values()) for (const note of table.byKey.values()) visit(note);
  }
}

/** All queues, as the log and the operations in flight have left them. It holds no rule about jobs. */
export class StoreState implements RuleState {
  readonly queues = new Map<string, FullQueue>();
  /** The active jobs that a crash has interrupted before. */
  readonly activeSuspects = new Set<Job>();
  /** The jobs that a crash has interrupted, and that are about to run again. */
  readonly waitingSuspects = new Set<Job>();
  /** The time of the first take since the store opened, or 0. It is not stored. */
  suspectsTurnAt = 0;
  jobCount = 0;
  lockCount = 0;
  /** The approximate size of the log after a complete compaction. */
  liveBytes = 0;
  seq = 0;
  eventMs = 0;

  get hasSuspects(): boolean {
    return this.activeSuspects.size > 0 || this.waitingSuspects.size > 0;
  }

  queue(name: string): FullQueue {
    let queue = this.queues.get(name);
    if (queue === undefined) this.queues.set(name, (queue = new FullQueue(name)));
    return queue;
  }

  prune(queue: FullQueue): void {
    if (queue.isEmpty) this.queues.delete(queue.name);
  }

  allQueues(): FullQueue[] {
    return [...this.queues.values()].filter(({ name }) => name !== STORE_QUEUE);
  }

  queueCountWith(queue: FullQueue): number {
    if (!queue.isEmpty || queue.name === STORE_QUEUE) return 0;
    return this.queues.size - (this.queues.has(STORE_QUEUE) ? 1 : 0);
  }

  positionOf(): readonly [ms: number, seq: number] {
    return [this.eventMs, this.seq];
  }

  replace(queue: FullQueue, previous: Row | undefined, next: Row | undefined): void {
    const bytes = (next === undefined ? 0 : logBytesOf(next)) - (previous === undefined ? 0 : logBytesOf(previous));
    this.liveBytes += bytes;
    if ((previous ?? next) instanceof JobRow)
      this.#replaceJob(queue, previous as Job | undefined, next as Job | undefined);
    else replaceNote(queue, previous as MetadataRow | undefined, next as MetadataRow | undefined, bytes);
  }

  #replaceJob(queue: FullQueue, previous: Job | undefined, next: Job | undefined): void {
    if (next?.details?.group !== undefined) queue.groups ??= groupIndexOf(queue);
    queue.groups?.replaceJob(previous, next);
    if (previous !== undefined) {
      queue.lists[previous.state].remove(previous);
      if (previous.details?.crashes !== undefined) this.#suspectsLike(previous)?.delete(previous);
      if (next === undefined) queue.jobs.delete(previous.key);
      if (previous.lock !== undefined) this.lockCount -= 1;
      this.jobCount -= 1;
    }
    if (next === undefined) return;
    queue.lists[next.state].add(next);
    queue.jobs.set(next.key, next);
    if (next.details?.crashes !== undefined) this.#suspectsLike(next)?.add(next);
    if (next.lock !== undefined) this.lockCount += 1;
    this.jobCount += 1;
  }

  #suspectsLike({ lock, state }: Job): Set<Job> | undefined {
    if (lock !== undefined) return this.activeSuspects;
    return state === 'active' || state === 'waiting' ? this.waitingSuspects : undefined;
  }
}

function groupIndexOf(queue: FullQueue): GroupIndex {
  const { waiting, prioritized } = queue.lists;
  return new GroupIndex((table, key) => queue.note(table, key), waiting.slice().concat(prioritized.slice()));
}

function replaceNote(
  queue: FullQueue,
  previous: MetadataRow | undefined,
  next: MetadataRow | undefined,
  bytes: number,
): void {
  const { owner, table: name, key } = (previous ?? next) as MetadataRow;
  let tables = queue.tables.get(owner);
  if (tables === undefined) queue.tables.set(owner, (tables = new Map()));
  let table = tables.get(name);
  if (table === undefined) tables.set(name, (table = new Table()));
  table.logBytes += bytes;
  table.total += numberOf(next) - numberOf(previous);
  if (previous !== undefined) table.rows.remove(previous);
  if (next !== undefined) {
    table.rows.add(next);
    table.byKey.set(key, next);
  } else {
    table.byKey.delete(key);
    if (table.byKey.size === 0) tables.delete(name);
    if (tables.size === 0) queue.tables.delete(owner);
  }
  queue.groups?.replaceNote(name, key, next);
}

function numberOf(note: MetadataRow | undefined): number {
  return typeof note?.value === 'number' ? note.value : 0;
}
