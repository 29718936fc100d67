import type { DeadLetterFilter, DeadLetterState } from '../../../admin-api/index.js';
import { Semaphore } from '../../../common/async/index.js';
import { deadLetterTopic, ErrorCode, MmmqError, type LogEntry, type ReadLimits } from '../../../core/index.js';
import { readDeadLetter, type StoredDeadLetter } from '../../../message/index.js';
import type { TopicQueue, TopicQueueService } from '../../topic-queue/index.js';
import type { LetterStates } from './letter-states.js';

/** The most that one request reads. */
export const MAX_SCAN_BYTES = 64 * 1024 * 1024;

/** Small enough that parsing one read does not delay publishes. */
const READ: ReadLimits = { maxCount: 256, maxBytes: 256 * 1024 };
/** Charged for every entry, so that corrupt and tiny entries also use up a budget. */
const MIN_ENTRY_BYTES = 256;

export interface Scan {
  readonly from: number;
  readonly to: number;
  /** Default: all states. */
  readonly state?: DeadLetterState | undefined;
  /** The scan subtracts what it reads, and ends when nothing is left. */
  readonly budget: { bytes: number };
}

/** @returns false to end the scan after this entry */
export type Visitor = (offset: number, letter: StoredDeadLetter | undefined) => boolean;

/** One dispatcher's dead-letter topic and the states of its letters. The topic does not have to exist. */
export class DeadLetterLog {
  readonly topic: string;
  /** Held from finding a letter open until its new state is durable, so that two jobs never handle one letter. */
  readonly lock = new Semaphore(1);

  constructor(
    dispatcher: string,
    readonly states: LetterStates,
    private readonly topicQueues: Pick<TopicQueueService, 'topicQueue'>,
  ) {
    this.topic = deadLetterTopic(dispatcher);
  }

  get firstOffset(): number {
    return this.queue?.firstOffset ?? 0;
  }

  get nextOffset(): number {
    return this.queue?.nextOffset ?? 0;
  }

  private get queue(): TopicQueue | undefined {
    return this.topicQueues.topicQueue(this.topic);
  }

  async refresh(): Promise<void> {
    await this.queue?.refresh();
  }

  countOpen(from = 0, to = this.nextOffset): number {
    return this.states.countOpen(Math.max(from, this.firstOffset), to);
  }

  /** The first stored open letter from `from` on, or `to` if there is none below it. */
  nextOpen(from = 0, to = this.nextOffset): number {
    return this.states.next('open', Math.max(from, this.firstOffset), to);
  }

  /** The offset below which no letter can match the filter. */
  async startOf({ since }: DeadLetterFilter): Promise<number> {
    return since === undefined ? this.firstOffset : ((await this.queue?.offsetAt(since)) ?? 0);
  }

  /** Makes the states durable, without those of offsets that the topic does not have. */
  async saveStates(): Promise<void> {
    await this.refresh();
    this.states.keepOnly(this.firstOffset, this.nextOffset);
    await this.states.save();
  }

  /**
   * Visits entries in order. It passes over those that retention deletes meanwhile.
   * @returns the offset at which to continue, which is `to` if the scan is complete
   */
  async scan({ from, to, state, budget }: Scan, visit: Visitor): Promise<number> {
    for (let next = from; ;) {
      next = Math.max(next, this.firstOffset);
      if (state !== undefined) next = this.states.next(state, next, to);
      if (next >= Math.min(to, this.nextOffset)) return to;
      if (budget.bytes <= 0) return next;
      const limits = { maxCount: Math.min(READ.maxCount, to - next), maxBytes: Math.min(READ.maxBytes, budget.bytes) };
      for (const { offset, payload } of await readUnlessTrimmed(this.queue as TopicQueue, next, limits)) {
        next = offset + 1;
        budget.bytes -= Math.max(MIN_ENTRY_BYTES, payload?.length ?? 0);
        if (state !== undefined && this.states.stateOf(offset) !== state) continue;
        if (!visit(offset, payload && readDeadLetter(payload))) return next;
      }
    }
  }
}

/** Returns nothing if retention has deleted the offset. */
export async function readUnlessTrimmed(
  queue: TopicQueue,
  offset: number,
  limits: ReadLimits,
): Promise<readonly LogEntry[]> {
  try {
    return await queue.read(offset, limits);
  } catch (error) {
    if (error instanceof MmmqError && error.code === ErrorCode.TRIMMED && offset < queue.firstOffset) return [];
    throw error;
  }
}

/** An unreadable entry matches only the empty filter. */
export function matches({ topic, reason, since }: DeadLetterFilter, letter: StoredDeadLetter | undefined): boolean {
  return (
    (topic === undefined || topic === letter?.topic) &&
    (reason === undefined || reason === letter?.reason) &&
    (since === undefined || since <= (letter?.timestamp ?? -1))
  );
}
