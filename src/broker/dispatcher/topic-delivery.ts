import type { WaitSignal } from '../../common/async/index.js';
import {
  deadLetterTopic,
  isDeadLetterTopic,
  isTrimmed,
  type Claim,
  type ConsumerClient,
  type DeliveryTarget,
} from '../../core/index.js';
import type { DeadLetter } from '../../message/index.js';
import type { DispatcherSettings } from '../settings/index.js';
import type { TopicQueue } from '../topic-queue/index.js';
import { writeDeadLetter } from './dead-letter.writer.js';
import { ClaimEnded, logger, logPrefix, Stopped, Superseded, type WorkerRuntime } from './dispatcher.runtime.js';
import type { HeaderFilter } from './header-filter.js';
import { exhaustionOf } from './max-attempts.js';
import type { Retrier, Retry } from './retrier.js';
import type { PassedEntry, Sender, SendResult, UnsendableEntry } from './sender.js';
import { newCounters, type WorkerCounters } from './subscription.js';
import type { ConsumerResponse, InvalidResponseVerdict, NackVerdict } from './verdict.js';
import type { WorkerGroup } from './worker-group.js';

/** The settings of the worker's dispatcher. */
export interface WorkerOptions extends Pick<
  DispatcherSettings,
  | 'name'
  | 'timeoutMs'
  | 'maxResends'
  | 'maxAttempts'
  | 'backoff'
  | 'batch'
  | 'order'
  | 'concurrency'
  | 'window'
  | 'rate'
  | 'ttlMs'
  | 'expired'
> {
  readonly host: DeliveryTarget;
  readonly headerFilter?: HeaderFilter | undefined;
}

/** Most webhooks respond without a verdict. Batches cannot use the setting. */
const STATUS_HINT = '; set "answer: status" on the dispatcher if a 2xx status means success';

/** A topic and the right to deliver it. */
export interface Assignment {
  readonly topicQueue: Pick<TopicQueue, 'topic' | 'firstOffset' | 'nextOffset' | 'read' | 'checkedFrom' | 'onArrival'>;
  readonly claim: Claim;
}

export interface DeliveryDependencies extends Assignment {
  readonly dispatcher: WorkerOptions;
  readonly client: ConsumerClient;
  readonly runtime: WorkerRuntime;
  readonly group: WorkerGroup;
  readonly stopping: WaitSignal;
}

/** The counter for the entries that a commit passes. Undefined if they are not counted. */
type Outcome = Exclude<keyof WorkerCounters, 'nacked' | 'improper'> | undefined;

/** Makes a {@link TopicDelivery} deliver the head of one lane. Its caller holds the permit. */
export interface AsLane {
  readonly offset: number;
  readonly counters: WorkerCounters;
  /** Replaces the commit of the checkpoint. */
  commit(): Promise<void>;
  /** Wraps each try to write the dead letter, so that the lane holds no permit between the tries. */
  tryDeadLetter<T>(write: () => Promise<T>): Promise<T>;
}

/** Why a message is given up. `cause` is written by the broker and is safe to log. */
interface Rejection extends Pick<DeadLetter, 'attempts' | 'reason' | 'answer'> {
  readonly cause: string;
}

const SKIPPED = 'skipped by an operator';
const EXPIRED = 'expired';

/**
 * The steps that move a dispatcher's checkpoint in one topic, in topic order. The worker chooses the next step.
 *
 * The checkpoint is the only record of progress. It is committed after a message's verdict and its dead letter, if any,
 * and before the next send. The leading ACKs of a batch share one commit. A crash before the commit repeats the last
 * send but never skips a message.
 */
export class TopicDelivery {
  readonly counters: WorkerCounters;
  /** Undefined until {@link load} has succeeded. */
  nextOffset: number | undefined;
  /** NACKs received for the message at `nextOffset`. */
  private nacks = 0;
  /** Consecutive attempts without a valid response. */
  private consecutiveInvalid = 0;

  constructor(
    private readonly deps: DeliveryDependencies,
    private readonly sender: Sender,
    private readonly retrier: Retrier,
    private readonly lane?: AsLane,
  ) {
    this.counters = lane?.counters ?? newCounters();
    this.nextOffset = lane?.offset;
  }

  /** Reads the checkpoint, or creates it. */
  async load(): Promise<void> {
    const loaded = await this.retrier.forever('cannot read or create the checkpoint', () => this.deps.claim.load());
    this.nextOffset = loaded.nextOffset;
    this.retrier.succeeded();
  }

  /**
   * Runs one attempt and handles its result, except for the backoff. Commits the acknowledged messages first, then
   * applies the verdict on the next one. A failed commit does not cause a resend.
   */
  async attempt(offset: number): Promise<Retry | undefined> {
    const sent = await this.send(offset);
    if (sent.unsendable !== undefined) {
      await this.passUnsendable(sent.unsendable);
      return undefined;
    }
    const { count, verdicts, response } = sent;
    const { acks, other, answer } = verdicts;
    if (acks > 0 || other?.kind === 'nack') this.noteValidResponse(offset);
    const next = offset + acks;
    if (acks > 0) await this.commit(next, 'delivered');
    if (other?.kind === 'improper') return await this.afterInvalidResponse(next, count, other, response);
    if (other?.kind === 'nack') return await this.afterNack(next, other, answer);
    return undefined;
  }

  /** Gives up on the next message without another attempt. */
  async skip(offset: number, cause: string = SKIPPED): Promise<void> {
    const response = this.retrier.problem?.response;
    const answer = response && { status: response.status, body: Buffer.from(response.body) };
    await this.giveUp(offset, { attempts: this.sender.attemptsOf(offset), cause, reason: cause, answer });
  }

  /**
   * Sets the checkpoint, within the topic's current range. It commits even an unchanged offset, because a killed
   * process may have written it without a sync.
   */
  async moveTo(offset: number): Promise<void> {
    const { claim, topicQueue } = this.deps;
    await this.retrier.forever('reading failed', () => claim.log.refresh());
    const target = Math.min(Math.max(offset, topicQueue.firstOffset), topicQueue.nextOffset);
    await this.commit(target, undefined);
    this.consecutiveInvalid = 0;
    this.sender.reset();
  }

  /** Continues at the topic's first offset, after the messages from `offset` on were deleted. */
  async passDeleted(offset: number): Promise<void> {
    const { firstOffset } = this.deps.topicQueue;
    await this.commit(firstOffset, 'lostToRetention');
    logger.error(
      `${this.logPrefix(offset)}: retention or a purge deleted undelivered messages (${firstOffset - offset}); ` +
        `continuing at offset ${firstOffset}`,
    );
  }

  private async passUnsendable(entry: UnsendableEntry): Promise<void> {
    const { offset } = entry;
    if (!('expired' in entry)) return await this.commit(offset + (entry.filtered ?? 1), this.outcomeOf(entry));
    if (this.deps.dispatcher.expired === 'drop') return await this.commit(offset + entry.expired, 'expired');
    await this.skip(offset, EXPIRED);
    this.counters.expired += 1;
  }

  private send(offset: number): Promise<SendResult> {
    if (this.lane !== undefined) return this.sender.send(offset);
    const { group, stopping } = this.deps;
    return this.retrier.forever('reading failed', async () => {
      if (!group.permits.hasFree) this.sender.releaseMessages();
      try {
        return await group.permits.run(() => this.sender.send(offset), { signal: stopping });
      } catch (error) {
        throw await this.supersededIfTrimmed(error, offset);
      }
    });
  }

  /** Another node may have trimmed the topic, so the first offset is refreshed. */
  private async supersededIfTrimmed(error: unknown, offset: number): Promise<unknown> {
    if (!isTrimmed(error)) return error;
    await this.deps.claim.log.refresh();
    return offset < this.deps.topicQueue.firstOffset ? new Superseded() : error;
  }

  private async commit(nextOffset: number, outcome: Outcome): Promise<void> {
    await this.retrier.forever(
      'the commit failed',
      () => this.lane?.commit() ?? this.deps.claim.commit({ nextOffset }),
    );
    if (outcome !== undefined) this.counters[outcome] += nextOffset - (this.nextOffset ?? 0);
    this.nextOffset = nextOffset;
    this.nacks = 0;
    this.retrier.succeeded();
  }

  private outcomeOf(entry: PassedEntry): Outcome {
    return outcomeOfUnsendable(entry, this.deps.dispatcher.name, this.deps.topicQueue.topic);
  }

  private noteValidResponse(offset: number): void {
    if (this.consecutiveInvalid > 0)
      logger.log(`${this.logPrefix(offset)}, attempt ${this.sender.attemptsOf(offset)}: the consumer has recovered`);
    this.consecutiveInvalid = 0;
  }

  private async afterInvalidResponse(
    offset: number,
    count: number,
    verdict: InvalidResponseVerdict,
    response: ConsumerResponse | undefined,
  ): Promise<Retry | undefined> {
    const { reason, retryAfterMs } = verdict;
    const { dispatcher, group } = this.deps;
    // An attempt aborted by shutdown is not the consumer's failure.
    if (group.aborting.signal.aborted) throw new Stopped();
    this.counters.improper += 1;
    const attempts = this.sender.attemptsOf(offset);
    const cause = exhaustionOf(dispatcher.maxAttempts, attempts, verdict, count);
    if (cause !== undefined) {
      this.consecutiveInvalid = 0;
      await this.giveUp(offset, { attempts, cause, reason: cause, answer: response });
      return undefined;
    }
    const run = (this.consecutiveInvalid += 1);
    const attempt = `attempt ${attempts}${count > 1 ? ` with ${count} messages` : ''}`;
    const isSuccess = response !== undefined && response.status >= 200 && response.status <= 299;
    const hint = isSuccess && dispatcher.batch === undefined ? STATUS_HINT : '';
    return {
      run,
      problem: `${attempt}: no valid response from ${dispatcher.host.url(this.sender.path)} (${reason})${hint}`,
      retryAfterMs,
      response: response && group.excerpts.of(response),
    };
  }

  private async afterNack(
    offset: number,
    verdict: NackVerdict,
    answer: ConsumerResponse | undefined,
  ): Promise<Retry | undefined> {
    const { retry, reason } = verdict;
    const { maxResends, maxAttempts } = this.deps.dispatcher;
    const attempts = this.sender.attemptsOf(offset);
    this.counters.nacked += 1;
    const run = (this.nacks += 1);
    const exhaustion = exhaustionOf(maxAttempts, attempts, verdict);
    if (retry && run <= maxResends && exhaustion === undefined) {
      const response = answer && this.deps.group.excerpts.of(answer, reason);
      return { run, problem: `attempt ${attempts}: NACK, resend ${run} of ${maxResends} follows`, response };
    }
    const cause = retry ? (exhaustion ?? `NACK after ${maxResends} resends`) : 'NACK with retry: false';
    await this.giveUp(offset, { attempts, cause, reason: reason || cause, answer });
    return undefined;
  }

  /** The dead letter must be durable before the checkpoint moves past the message. */
  private async giveUp(offset: number, rejection: Rejection): Promise<void> {
    const { topic } = this.deps.topicQueue;
    if (isDeadLetterTopic(topic)) {
      // Dead-lettering a dead letter would loop forever if a dispatcher reads its own dead-letter topic.
      logger.error(
        `${this.logPrefix(offset)}, attempt ${rejection.attempts}: ${rejection.cause}; skipped, it stays in ${topic}`,
      );
      await this.commit(offset + 1, 'passed');
      return;
    }
    const write = (): Promise<Outcome> => this.writeDeadLetter(offset, rejection);
    const outcome = await this.retrier.forever(
      'cannot write the dead letter',
      () => this.lane?.tryDeadLetter(write) ?? write(),
    );
    await this.commit(offset + 1, outcome);
  }

  private async writeDeadLetter(offset: number, { cause, ...rejection }: Rejection): Promise<Outcome> {
    const { dispatcher, topicQueue, claim, runtime, group } = this.deps;
    const { topic } = topicQueue;
    // A seek must get past a dead letter that cannot be written.
    if (group.directives.move?.offsets.has(topic) === true) throw new Superseded();
    const entry = await this.sender.read(offset).catch(async (error: unknown) => {
      throw await this.supersededIfTrimmed(error, offset);
    });
    if (entry.payload === undefined) return this.outcomeOf(entry);
    if (!claim.isHeld() && !(await claim.confirm?.())) throw new ClaimEnded();
    const message = entry.payload;
    const letter = { ...rejection, dispatcher: dispatcher.name, topic, offset, message };
    const occasion = claim.log.isShared ? (group.directives.pass ?? '') : undefined;
    const kept = await writeDeadLetter(runtime.topicQueues, letter, occasion);
    logger.error(
      `${this.logPrefix(offset)}, attempt ${rejection.attempts}: ${cause}; dead letter at ` +
        `${deadLetterTopic(dispatcher.name)}, ${kept === undefined ? 'stored by another node' : `offset ${kept}`}`,
    );
    return 'deadLettered';
  }

  private logPrefix(offset: number): string {
    return logPrefix(this.deps.dispatcher.name, this.deps.topicQueue.topic, offset);
  }
}

/** Logs a corrupt entry. A void entry is a duplicate that the engine has cancelled, so nothing is lost. */
export function outcomeOfUnsendable(entry: PassedEntry, dispatcher: string, topic: string): Outcome {
  if (entry.filtered !== undefined) return 'filtered';
  const { offset, corruption, isVoid } = entry;
  if (isVoid === true) return undefined;
  logger.error(`${logPrefix(dispatcher, topic, offset)}: corrupt entry skipped (${corruption})`);
  return 'skippedCorrupt';
}
