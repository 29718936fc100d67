import {
  type FoundItem,
  MAX_SEARCH_LIMIT,
  QUEUE_JOB_STATES,
  type SearchStep,
} from '../../../foundation/admin-api/index.js';
import { counted, type Field, integer, invalid, list, object, oneOf, optional, text } from '../../management/index.js';

/** What all steps of one search may read. The numbers of topics and queues also limit the size of its cursor. */
export const SEARCH_LIMITS = { entries: 2_000_000, bytes: 2 * 1024 ** 3, topics: 2_000, queues: 200 };

const KINDS = ['topic', 'delayed-messages', 'job-id', ...QUEUE_JOB_STATES] as const;
/** The others are stored by due time or priority, so any entry can be the newest, and all must be read. */
const IN_TIME_ORDER: ReadonlySet<Source['kind']> = new Set(['topic', 'completed', 'failed']);
const MAX_SOURCES = SEARCH_LIMITS.topics + SEARCH_LIMITS.queues * KINDS.length;
/** The reads that run concurrently. In a busy process, each waits for several turns of the event loop. */
const [FIRST_READS, LATER_READS] = [64, 8];
const MAX_NOTES = 20;
const MAX_NAMES = 5;
const MAX_TEXT_LENGTH = 65_536;
/** A match of only a name counts as older than any other. A node of 0.7.0 rejects a cursor with another field. */
const BY_NAME_MS = -1;
const SAME_TIME = 'any further matches of the same millisecond: only a higher limit or a more exact text finds them';

/** A log or a list of jobs, which a search reads from its end. */
export interface Source {
  readonly kind: (typeof KINDS)[number];
  /** Of the topic or queue. */
  readonly name: string;
  /** About how many entries are unread. */
  readonly left: number;
  /** The offset below which a log is unread, or the cursor in a list of jobs. Absent before the first read. */
  readonly position?: readonly number[] | undefined;
  /** The time of the last entry that was read. */
  readonly reachedMs?: number | undefined;
}

/** The result of one read. */
export interface Read<Item> {
  readonly items: readonly Item[];
  readonly count: number;
  readonly bytes: number;
  /** Undefined at the source's end. */
  readonly rest: Source | undefined;
  readonly note?: string | undefined;
}

interface State {
  sources: readonly Source[];
  /** Of the newest matches, newest first: one more than the limit, which shows that some are left out. */
  times: readonly number[];
  notes: readonly string[];
  searched: number;
  bytes: number;
}

const number: Field<number> = (value, field) => {
  if (typeof value !== 'number' || !Number.isFinite(value)) throw invalid(field, 'must be a number');
  return value;
};

function upTo<Item>(maxLength: number, item: Field<Item>): Field<readonly Item[]> {
  return (value, field) => (Array.isArray(value) && value.length === 0 ? [] : list(item, maxLength)(value, field));
}

const SOURCE = object<Source>({
  kind: oneOf(...KINDS),
  name: text(MAX_TEXT_LENGTH, 0),
  left: integer(0),
  position: optional(list(number, 4)),
  reachedMs: optional(number),
});
const STATE = object<State>({
  sources: upTo(MAX_SOURCES, SOURCE),
  times: upTo(MAX_SEARCH_LIMIT + 1, number),
  notes: upTo(MAX_NOTES, text(MAX_TEXT_LENGTH)),
  searched: integer(0),
  bytes: integer(0),
});

/** Decides what a search reads next, and when it ends. Its whole state is the cursor, so any node can continue. */
export class SearchPlan {
  private readonly state: State;

  /** @throws {OperationError} 400 for an invalid cursor */
  constructor(
    private readonly limit: number,
    private readonly until: number,
    cursor: string | undefined,
  ) {
    this.state = cursor === undefined ? { sources: [], times: [], notes: [], searched: 0, bytes: 0 } : stateOf(cursor);
  }

  /** An older match cannot be in the result. */
  get floorMs(): number {
    return this.state.times[this.limit - 1] ?? -Infinity;
  }

  /** The sources to read now: first the end of each, and then those with the newest unread entries. */
  get next(): readonly Source[] {
    if (this.isExhausted) return [];
    const { sources } = this.state;
    const unread = sources.filter(({ position }) => position === undefined);
    // An item can move from the delayed messages to a topic, and between the lists of a queue, so those go in order.
    if (unread[0]?.kind === 'delayed-messages') return [unread[0]];
    if (unread.length > 0) return unread.filter(({ name }, at) => name !== unread[at - 1]?.name).slice(0, FIRST_READS);
    const ordered = this.newestFirst.filter(({ reachedMs = 0 }) => reachedMs > this.floorMs);
    const others = sources.filter(({ kind }) => !IN_TIME_ORDER.has(kind));
    // Only one of the others, so that a large backlog does not delay the recent messages.
    return [...ordered.slice(0, LATER_READS), ...others.slice(0, 1)];
  }

  add(sources: readonly Source[]): void {
    this.state.sources = [...this.state.sources, ...sources];
  }

  /** Names something that is not searched. */
  note(note: string): void {
    this.state.notes = [...new Set([...this.state.notes, note.slice(0, MAX_TEXT_LENGTH)])].slice(0, MAX_NOTES);
  }

  advance(source: Source, { items, count, bytes, rest, note }: Read<Pick<FoundItem, 'at' | 'byName'>>): void {
    const { state } = this;
    state.sources = [...state.sources.filter((each) => each !== source), ...(rest === undefined ? [] : [rest])];
    const times = items.map(({ at = 0, byName }) => (byName ? BY_NAME_MS : at));
    state.times = [...state.times, ...times].sort((a, b) => b - a).slice(0, this.limit + 1);
    state.searched += count;
    state.bytes += bytes;
    if (note !== undefined) this.note(note);
  }

  get progress(): Omit<SearchStep, 'items'> {
    const { sources, searched, notes, times } = this.state;
    const total = sources.reduce((sum, { left }) => sum + left, searched);
    if (this.next.length > 0)
      return { searched, total, notSearched: [], next: Buffer.from(JSON.stringify(this.state)).toString('base64url') };
    if (sources.length === 0 && times.length <= this.limit) return { searched, total, notSearched: notes, next: null };
    const cause = this.isExhausted ? 'has read as much as one search may' : `stops at ${counted(this.limit, 'result')}`;
    const older = times.at(-1) === BY_NAME_MS ? 'older matches of only a name or a topic' : 'older matches';
    const what = sources.length === 0 ? older : `the rest of ${namesOf(sources)}`;
    const notSearched = [`${what}: the search ${cause}`, ...notes];
    const reachedMs = Math.max(this.floorMs, this.newestFirst[0]?.reachedMs ?? 0);
    if (reachedMs < this.until) return { searched, total, notSearched, olderUntil: reachedMs || undefined, next: null };
    // The same `until` would give the same result for ever.
    return { searched, total, notSearched: [...notSearched, SAME_TIME], olderUntil: this.until - 1, next: null };
  }

  private get newestFirst(): readonly Source[] {
    const ordered = this.state.sources.filter(({ kind }) => IN_TIME_ORDER.has(kind));
    return ordered.sort((a, b) => (b.reachedMs ?? 0) - (a.reachedMs ?? 0));
  }

  private get isExhausted(): boolean {
    return this.state.searched >= SEARCH_LIMITS.entries || this.state.bytes >= SEARCH_LIMITS.bytes;
  }
}

export function namesOf(sources: readonly Source[]): string {
  const nameOf = ({ kind, name }: Source): string =>
    kind === 'delayed-messages' ? 'the delayed messages' : `${kind === 'topic' ? 'topic' : 'queue'} ${name}`;
  const names = [...new Set(sources.map(nameOf))].sort();
  return (
    names.slice(0, MAX_NAMES).join(', ') + (names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : '')
  );
}

function stateOf(cursor: string): State {
  try {
    return STATE(JSON.parse(Buffer.from(cursor, 'base64url').toString()), 'cursor');
  } catch {
    throw invalid('cursor', 'must be the "next" of the previous step');
  }
}
