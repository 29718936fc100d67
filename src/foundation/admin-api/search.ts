import type { MessageOutcome } from './outcomes.js';
import type { QueueJobState } from './queues.js';

export const DEFAULT_SEARCH_LIMIT = 50;
export const MAX_SEARCH_LIMIT = 500;

export interface HandlersQuery {
  /** The name of an event or a topic. */
  readonly text: string;
}

export interface FoundHandler {
  readonly dispatcher: string;
  /** The event or pattern that it has subscribed to. */
  readonly event: string;
  /** The source of a handler with `from`. */
  readonly source?: string | undefined;
  /** Set if each running process calls the handler. No dispatcher then has its name. */
  readonly broadcast?: true | undefined;
}

export interface FoundHandlers {
  readonly items: readonly FoundHandler[];
}

export interface SearchRequest {
  /** Text in the content, the data or a job's name, ignoring case, or an exact id, key or topic. */
  readonly text: string;
  /** The search ends when it has this many of the newest matches, from 1 to 500. Default 50. */
  readonly limit?: number | undefined;
  /** Only items up to this time, inclusive. */
  readonly until?: number | undefined;
  /** The `next` of the previous step. The other fields must stay the same. */
  readonly cursor?: string | undefined;
}

interface Found {
  /** When it was stored. For a delayed message, when it is due, and for a finished job, when it finished. */
  readonly at?: number | undefined;
  /** The event of a durable handler, the topic of any other message, or the name of a job. */
  readonly event: string;
  /** Up to 200 characters of its JSON, as text. */
  readonly preview: string;
  /** Set if only its job name or its topic matches. Such items get the places that the other matches leave. */
  readonly byName?: true | undefined;
}

export interface FoundMessage extends Found {
  readonly kind: 'message' | 'dead-letter';
  /** For a dead letter, `dlq.<dispatcher>`. */
  readonly topic: string;
  readonly offset: number;
  readonly outcomes: readonly MessageOutcome[];
}

export interface FoundDelayed extends Found {
  readonly kind: 'delayed';
  readonly topic: string;
  readonly id: string;
  readonly outcomes: readonly MessageOutcome[];
}

export interface FoundJob extends Found {
  readonly kind: 'job';
  readonly queue: string;
  readonly id: string;
  readonly state: QueueJobState;
  readonly error?: string | undefined;
}

export type FoundItem = FoundMessage | FoundDelayed | FoundJob;

/** One request searches for about a quarter of a second. */
export interface SearchStep {
  /** The matches of this step, newest first. A later step may find newer ones, so sort them together. */
  readonly items: readonly FoundItem[];
  /** About how many entries all steps have read, and how many there are. */
  readonly searched: number;
  readonly total: number;
  /** In the last step: what was left out and why, for people. Empty if everything was searched. */
  readonly notSearched: readonly string[];
  /** In the last step: the `until` of a search for older items, if a limit has ended this one. */
  readonly olderUntil?: number | undefined;
  readonly next: string | null;
}

export function keyOfFound(item: FoundItem): string {
  return JSON.stringify([item.kind, 'queue' in item ? item.queue : item.topic, 'id' in item ? item.id : item.offset]);
}

/** Newest first. A job that moves during a search can be found twice, and its later state counts. */
export function newestFound<Item extends FoundItem>(items: readonly Item[], limit: number): Item[] {
  const unique = [...new Map(items.map((item) => [keyOfFound(item), item])).values()];
  const offsetOf = (item: FoundItem): number => ('offset' in item ? item.offset : 0);
  const byTime = (a: Item, b: Item): number => (b.at ?? 0) - (a.at ?? 0) || offsetOf(b) - offsetOf(a);
  // A common name must not hide the job that has the text as its id or in its data.
  const byRank = (a: Item, b: Item): number => Number(a.byName ?? false) - Number(b.byName ?? false) || byTime(a, b);
  return unique.sort(byRank).slice(0, limit).sort(byTime);
}

/** Runs a search to its end. Each step that it yields has all items so far. */
export async function* searchSteps(
  request: SearchRequest,
  post: (request: SearchRequest) => Promise<SearchStep>,
): AsyncGenerator<SearchStep, void, undefined> {
  let items: readonly FoundItem[] = [];
  for (let cursor: string | null | undefined; cursor !== null;) {
    const step = await post({ ...request, cursor });
    items = newestFound([...items, ...step.items], request.limit ?? DEFAULT_SEARCH_LIMIT);
    cursor = step.next;
    yield { ...step, items };
  }
}
