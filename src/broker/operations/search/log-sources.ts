import type { FoundDelayed, FoundMessage, SearchRequest } from '../../../foundation/admin-api/index.js';
import {
  contentMatcher,
  DEAD_LETTER_PREFIX,
  isDeadLetterTopic,
  isTrimmed,
  type LogEntry,
  type TopicLog,
} from '../../../foundation/core/index.js';
import { endOfTime, readDeadLetter, readStored, type StoredMessage } from '../../../foundation/message/index.js';
import type { DelayService } from '../../delay/index.js';
import type { DispatcherDirectory } from '../../dispatcher/index.js';
import type { DeadLetterLogs } from '../../management/index.js';
import type { TopicQueue } from '../../topic-queue/index.js';
import { storedEventIn } from '../handlers/index.js';
import { type AskedMessage, askedOf, letterOutcomeOf } from '../outcomes/index.js';
import { namesOf, type Read, type Source } from './search-plan.js';

/** Small reads, so that deliveries run in between. */
const READ = { maxCount: 1000, maxBytes: 256 * 1024 };
/** Every topic gets a first read before any gets a second. */
const FIRST_READ_COUNT = 100;
const PREVIEW_LENGTH = 200;
/** What a preview shows before a match that is far from the start. */
const PREVIEW_LEAD = 40;

/** A message gets its outcomes later, and only if it is among the newest. */
export type LogMatch = (FoundMessage | FoundDelayed) & { readonly asked?: AskedMessage };

type Log = Pick<TopicLog, 'firstOffset' | 'nextOffset' | 'usage' | 'read'>;

/** Reads topics, dead letters and delayed messages backwards for one search. */
export class LogSources {
  private readonly hasText: (json: string) => boolean;

  constructor(
    private readonly request: SearchRequest,
    private readonly letters: DeadLetterLogs,
    private readonly directory: DispatcherDirectory,
  ) {
    this.hasText = contentMatcher(request.text, { ignoresCase: true });
  }

  async readTopic(source: Source, queue: TopicQueue): Promise<Read<LogMatch>> {
    const { topic } = queue;
    const { until } = this.request;
    const end = source.position?.[0] ?? (until === undefined ? queue.nextOffset : await endOfTime(queue, until + 1));
    let reachedMs: number | undefined;
    const read = await readBefore(source, queue, end, ({ offset, payload }): LogMatch[] => {
      const stored = payload && readStored(payload);
      reachedMs ??= stored?.timestamp;
      if (payload === undefined) return [];
      if (isDeadLetterTopic(topic)) return this.letterIn(topic, offset, payload);
      const found = this.match(topic, stored ?? { content: payload });
      if (found === undefined) return [];
      const asked = askedOf(topic, offset, stored);
      return [{ kind: 'message', at: stored?.timestamp, topic, offset, ...found, outcomes: [], asked }];
    });
    return { ...read, rest: read.rest && { ...read.rest, reachedMs } };
  }

  async readDelayed(source: Source, delays: DelayService): Promise<Read<LogMatch>> {
    const journal = await delays.currentJournal();
    if (journal === undefined) return { items: [], count: 0, bytes: 0, rest: undefined };
    const { log, state } = journal;
    const { compactedTo } = state;
    const [position = 0, lastCompactedTo] = source.position ?? [];
    // A compaction has copied the unread messages to the end.
    const end = compactedTo === lastCompactedTo ? position : state.nextOffset;
    const read = await readBefore(source, log, end, (entry) =>
      journal.pendingIn(entry).flatMap(({ topic, id, deliverAt, message }): LogMatch[] => {
        const found = this.match(topic, { ...readStored(message), id });
        if (found === undefined) return [];
        const outcomes = this.directory.all
          .filter((each) => each.matches(topic))
          .map(({ name }) => ({ dispatcher: name, outcome: 'waiting' as const }));
        return [{ kind: 'delayed', at: deliverAt, topic, id, ...found, outcomes }];
      }),
    );
    return { ...read, rest: read.rest && { ...read.rest, position: [...(read.rest.position ?? []), compactedTo] } };
  }

  private letterIn(topic: string, offset: number, payload: Buffer): LogMatch[] {
    const letter = readDeadLetter(payload);
    const found = letter && this.match(letter.topic, readStored(letter.message) ?? { content: letter.message });
    if (letter === undefined || found === undefined) return [];
    const dispatcher = topic.slice(DEAD_LETTER_PREFIX.length);
    const outcomes = [{ dispatcher, ...letterOutcomeOf(this.letters.of(dispatcher), offset, letter) }];
    return [{ kind: 'dead-letter', at: letter.timestamp, topic, offset, ...found, outcomes }];
  }

  private match(
    topic: string,
    { id, key, content }: StoredMessage,
  ): Pick<FoundMessage, 'event' | 'preview' | 'byName'> | undefined {
    const { text } = this.request;
    const json = content?.toString() ?? '';
    const byName = id === text || key === text || this.hasText(json) ? undefined : true;
    if (byName && topic !== text) return undefined;
    const stored = storedEventIn(topic, json);
    if (stored === undefined) return { event: topic, preview: previewOf(json, text), byName };
    // The fields after the arguments are for the handler, and not for people.
    const args = json.slice(stored.argsAt, -1).replace(/(?<=]),"from":"[^"]*"$/, '');
    return { event: stored.event, preview: previewOf(args, text), byName };
  }
}

/** Visits the last few entries below `end`, oldest first. */
async function readBefore(
  source: Source,
  log: Log,
  end: number,
  matchesIn: (entry: LogEntry) => readonly LogMatch[],
): Promise<Read<LogMatch>> {
  const to = Math.min(Math.floor(end), log.nextOffset);
  const fitting = Math.ceil((READ.maxBytes * (log.nextOffset - log.firstOffset + 1)) / (log.usage.bytes + 1));
  const from = to - Math.min(fitting, source.position === undefined ? FIRST_READ_COUNT : READ.maxCount);
  const items: LogMatch[] = [];
  let [count, bytes] = [0, 0];
  let note: string | undefined;
  for (let next = Math.max(from, log.firstOffset); next < to;) {
    const entries = await log.read(next, { ...READ, maxCount: to - next }).catch((error: unknown) => {
      if (isTrimmed(error) && next < log.firstOffset) return [];
      throw error;
    });
    for (const entry of entries) {
      if (entry.payload === undefined && entry.isVoid !== true) note = `corrupt entries of ${namesOf([source])}`;
      bytes += entry.payload?.length ?? 0;
      items.push(...matchesIn(entry));
    }
    count += entries.length;
    next = Math.max(next + entries.length, log.firstOffset);
  }
  const left = from - log.firstOffset;
  return { items, count, bytes, note, rest: left > 0 ? { ...source, left, position: [from] } : undefined };
}

/** It copies, because a slice would keep the whole text alive. */
function previewOf(json: string, text: string): string {
  const at = json.toLowerCase().indexOf(text.toLowerCase());
  const shown = at > 2 * PREVIEW_LEAD ? `…${json.slice(at - PREVIEW_LEAD, at + PREVIEW_LENGTH)}` : json;
  return Buffer.from(shown.slice(0, PREVIEW_LENGTH)).toString();
}
