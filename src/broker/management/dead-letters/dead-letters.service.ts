import { Inject, Injectable } from '@nestjs/common';
import type {
  DeadLetterQuery,
  DeadLetterState,
  DeadLetterSummary,
  DeadLetterView,
  Holder,
  Page,
} from '../../../foundation/admin-api/index.js';
import {
  DEAD_LETTER_PREFIX,
  deadLetterTopic,
  isDeadLetterTopic,
  LOCAL_TARGET,
  OperationError,
} from '../../../foundation/core/index.js';
import { readStored, type StoredDeadLetter } from '../../../foundation/message/index.js';
import { DispatcherDirectory } from '../../dispatcher/index.js';
import { TopicQueueService } from '../../topic-queue/index.js';
import { matches, MAX_SCAN_BYTES, type DeadLetterLog } from './dead-letter-log.js';
import { DeadLetterLogs } from './dead-letter-logs.js';
import { ReasonCounts } from './reason-counts.js';
import { check, checkedFilter, checkedPage } from '../request-checks.js';
import { matcherOf } from '../topics/message-matcher.js';

/** A page ends with the letter that reaches this size. */
const MAX_PAGE_BYTES = 4 * 1024 * 1024;

const STATES: readonly DeadLetterState[] = ['open', 'redriven', 'discarded'];

/** Lists and counts dead letters, including those of dispatchers that are no longer defined. */
@Injectable()
export class DeadLettersService {
  private readonly reasonCounts = new Map<string, ReasonCounts>();

  /** @internal */
  constructor(
    @Inject(DeadLetterLogs) private readonly logs: DeadLetterLogs,
    @Inject(TopicQueueService) private readonly topicQueues: TopicQueueService,
    @Inject(DispatcherDirectory) private readonly directory: DispatcherDirectory,
  ) {}

  /**
   * Oldest first. One call reads at most 64 MiB, so a short or empty page may still have a `next`.
   * @param signal ends the call early, with a `next`
   * @throws {OperationError} 400 or 404
   */
  async list(
    dispatcher: string,
    query: DeadLetterQuery = {},
    signal?: Pick<AbortSignal, 'aborted'>,
  ): Promise<Page<DeadLetterView>> {
    const { limit, cursor } = checkedPage(query);
    const filter = checkedFilter(query);
    const { state } = query;
    check(state === undefined || STATES.includes(state), 'state', `must be one of ${STATES.join(', ')}`);
    for (const field of ['id', 'key', 'content'] as const)
      check(query[field] === undefined || typeof query[field] === 'string', field, 'must be a string');
    const matcher = matcherOf(query);
    const log = this.logOf(dispatcher);
    const isLocal = this.directory.get(dispatcher)?.settings.target === String(LOCAL_TARGET);
    const to = log.nextOffset;
    const from = cursor ?? (await log.startOf(filter));
    const items: DeadLetterView[] = [];
    let bytes = 0;
    const end = await log.scan({ from, to, state, budget: { bytes: MAX_SCAN_BYTES }, signal }, (offset, letter) => {
      if (!matches(filter, letter) || matcher?.(letter?.message) === false) return true;
      items.push(viewOf(offset, log.states.stateOf(offset), letter, isLocal));
      if (letter !== undefined) bytes += sizeOf(letter);
      return items.length < limit && bytes < MAX_PAGE_BYTES;
    });
    const next = state === undefined ? end : log.states.next(state, end, to);
    return { items, next: next < to ? String(next) : null };
  }

  /**
   * One call reads at most 64 MiB, and the next call continues from there.
   * @throws {OperationError} 404
   */
  async summary(dispatcher: string): Promise<DeadLetterSummary> {
    const log = this.logOf(dispatcher);
    const counts = this.reasonCounts.get(dispatcher) ?? new ReasonCounts(log);
    this.reasonCounts.set(dispatcher, counts);
    return { dispatcher, ...(await counts.get()) };
  }

  /**
   * Call it before {@link openCounts} or {@link holders}, so that they leave out void entries.
   * @param topics default: all
   * @internal
   */
  async findVoids(topics: readonly { readonly topic: string }[] = this.topicQueues.topicQueues()): Promise<void> {
    for (const { topic } of topics)
      if (isDeadLetterTopic(topic)) await this.logs.of(topic.slice(DEAD_LETTER_PREFIX.length)).findVoids();
  }

  /** By dispatcher: all defined ones, and all others that have a dead-letter topic. It does not read the disk. */
  openCounts(): ReadonlyMap<string, number> {
    const counts = new Map(this.directory.live.map(({ name }) => [name, 0]));
    for (const { topic } of this.topicQueues.topicQueues()) {
      if (!isDeadLetterTopic(topic)) continue;
      const dispatcher = topic.slice(DEAD_LETTER_PREFIX.length);
      counts.set(dispatcher, this.logs.of(dispatcher).countOpen());
    }
    return counts;
  }

  /** The first open dead letter, if the topic has one. */
  holders(topic: string): readonly Holder[] {
    if (!isDeadLetterTopic(topic) || this.topicQueues.topicQueue(topic) === undefined) return [];
    const name = topic.slice(DEAD_LETTER_PREFIX.length);
    const log = this.logs.of(name);
    const offset = log.nextOpen();
    return offset < log.nextOffset ? [{ kind: 'dead-letter', name, offset }] : [];
  }

  /**
   * @throws {OperationError} 404 if the store does not know the dispatcher, and it has no dead-letter topic
   * @internal
   */
  logOf(dispatcher: string): DeadLetterLog {
    if ((this.directory.known(dispatcher) ?? this.topicQueues.topicQueue(deadLetterTopic(dispatcher))) === undefined)
      throw new OperationError(404, `there is no dispatcher ${JSON.stringify(dispatcher)}`);
    return this.logs.of(dispatcher);
  }
}

function viewOf(
  offset: number,
  state: DeadLetterState,
  letter: StoredDeadLetter | undefined,
  hasLocalTarget: boolean,
): DeadLetterView {
  if (letter === undefined) return { offset, state, letter: null };
  const { timestamp, message, ...fields } = letter;
  const { id, key } = readStored(message) ?? {};
  // Only a local listener leaves a stack, which still tells once its dispatcher is gone.
  const isLocal = hasLocalTarget || fields.history?.some(({ stack }) => stack !== undefined) === true;
  const answer = fields.answer && isLocal ? { ...fields.answer, isLocal } : fields.answer;
  const view = { ...fields, task: fields.job, answer, id, key, message: message.toString() };
  return { offset, state, timestamp, letter: view };
}

function sizeOf({ message, reason, answer, history = [] }: StoredDeadLetter): number {
  const attempts = history.reduce((sum, { error, stack = '' }) => sum + error.length + stack.length, 0);
  return message.length + reason.length + (answer?.body.length ?? 0) + attempts;
}
