import { randomUUID } from 'node:crypto';
import { types } from 'node:util';
import { Inject, Injectable, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import {
  ENGINE,
  InvalidValueError,
  settingsError,
  stagingOf,
  type Engine,
  type Membership,
  type StagedMessage,
  type StagingTransaction,
} from '../../core/index.js';
import { type Message, type MessageDraft, messageOf, PublishRefusedError, readPublish } from '../../message/index.js';
import { DelayService } from '../delay/index.js';
import { BROKER_SETTINGS, type BrokerSettings } from '../settings/index.js';
import { TopicQueueService } from '../topic-queue/index.js';

/** Identifies a message that gets its offset after the commit. */
export interface StagedReceipt {
  readonly topic: string;
  /** The given id, or a generated one. */
  readonly id: string;
}

const DRAFT_FIELDS = ['topic', 'content', 'id', 'key', 'headers', 'deliverAt', 'delayMs', 'ttlMs', 'lossyContent'];

type MessageWithId = Message & { readonly id: string };

/**
 * Publishes inside the application's own database transaction: the message is delivered if and only if the transaction
 * commits. It needs the `postgres` engine in the same database.
 *
 * `await publisher.publish(typeOrmTransaction(manager), { topic: 'order.created', content: order })`
 */
@Injectable()
export class TransactionalPublisher implements OnApplicationBootstrap, OnModuleDestroy {
  private membership: Membership | undefined;

  /** @internal */
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(TopicQueueService) private readonly topicQueues: TopicQueueService,
    @Inject(DelayService) private readonly delays: DelayService,
    @Inject(BROKER_SETTINGS) private readonly settings: Pick<BrokerSettings, 'message' | 'delay'>,
  ) {}

  /**
   * @param transaction from an adapter of `mmmq/outbox`, such as `pgTransaction(client)`
   * @throws {PublishRefusedError} if the message is invalid; nothing was written, and the transaction is still usable
   * @throws {MmmqError} if the engine, the transaction or its database cannot be used; or the driver's error
   */
  async publish(transaction: StagingTransaction, draft: MessageDraft): Promise<StagedReceipt> {
    return (await this.publishAll(transaction, [draft]))[0] as StagedReceipt;
  }

  /** Like {@link publish}, for several messages with one insert. If one is invalid, none is written. */
  async publishAll(transaction: StagingTransaction, drafts: readonly MessageDraft[]): Promise<StagedReceipt[]> {
    const staging = stagingOf(this.engine);
    if (staging === undefined) {
      const rule = 'set mmmq.broker.engine (embedded: engine) to postgres, or use mmmq/outbox';
      throw settingsError(`this engine cannot publish in a transaction; ${rule}`);
    }
    if (typeof transaction?.query !== 'function')
      throw new InvalidValueError('transaction', undefined, 'it must come from an adapter such as pgTransaction');
    const identified = drafts.map((draft) => ({ ...draft, id: draft.id ?? randomUUID() }));
    const messages = identified.map((draft) => this.checked(draft));
    if (messages.length > 0) await staging.stage(transaction, messages);
    return identified.map(({ topic, id }) => ({ topic, id }));
  }

  onApplicationBootstrap(): void {
    this.membership = stagingOf(this.engine)?.drain({ parse, publish: (messages) => this.publishCommitted(messages) });
  }

  async onModuleDestroy(): Promise<void> {
    await this.membership?.leave();
  }

  /** Checks what can be checked before the commit, because a later rejection cannot reach the caller. */
  private checked(draft: MessageDraft): StagedMessage {
    const { topic, delay } = messageOf(draft);
    const unknown = Object.keys(draft).find((field) => !DRAFT_FIELDS.includes(field));
    if (unknown !== undefined)
      throw new PublishRefusedError(400, unknown, `unknown field; expected one of ${DRAFT_FIELDS.join(', ')}`);
    const { id, key, headers, delayMs, ttlMs, content } = draft;
    const deliverAt = types.isDate(draft.deliverAt) ? draft.deliverAt.getTime() : draft.deliverAt;
    const body = JSON.stringify({ topic, id, key, headers, deliverAt, delayMs, ttlMs, content });
    const { maxBytes } = this.settings.message;
    if (Buffer.byteLength(body) > maxBytes)
      throw new PublishRefusedError(413, undefined, `the message exceeds message.max-bytes, which is ${maxBytes}`);
    const { maxMs } = this.settings.delay;
    if (delay !== undefined && (delay.deliverAt === undefined ? delay.delayMs : delay.deliverAt - Date.now()) > maxMs) {
      const field = delay.deliverAt === undefined ? 'delayMs' : 'deliverAt';
      throw new PublishRefusedError(400, field, `the delay is longer than delay.max-ms, which is ${maxMs}`);
    }
    return { topic, isDelayed: delay !== undefined, body };
  }

  private async publishCommitted(messages: readonly Message[]): Promise<PromiseSettledResult<unknown>[]> {
    const [appended, held] = await Promise.all([
      this.appendInOrder(messages.filter(({ delay }) => delay === undefined)),
      Promise.allSettled(messages.filter(({ delay }) => delay !== undefined).map((each) => this.delays.hold(each))),
    ]);
    const [immediate, delayed] = [appended.values(), held.values()];
    return messages.map(
      ({ delay }) => (delay === undefined ? immediate : delayed).next().value as PromiseSettledResult<unknown>,
    );
  }

  /**
   * If a topic's id window fails to load, `appendAll` tries again for each message, and a later one could overtake an
   * earlier one. So the windows are loaded first, and a failure holds back all messages of that topic.
   */
  private async appendInOrder(messages: readonly Message[]): Promise<PromiseSettledResult<unknown>[]> {
    const failures = new Map<string, PromiseRejectedResult>();
    await Promise.all(
      Array.from(new Map(messages.map((message) => [message.topic, message])), async ([topic, message]) => {
        try {
          await (await this.topicQueues.open(topic)).firstCopyOf(message);
        } catch (reason) {
          failures.set(topic, { status: 'rejected', reason });
        }
      }),
    );
    const outcomes = (await this.topicQueues.appendAll(messages.filter(({ topic }) => !failures.has(topic)))).values();
    return messages.map(({ topic }) => failures.get(topic) ?? (outcomes.next().value as PromiseSettledResult<number>));
  }
}

function parse(body: Buffer): MessageWithId {
  const message = readPublish(body, {});
  if (message.id === undefined) throw new PublishRefusedError(400, 'id', 'a staged message needs an id');
  return message as MessageWithId;
}
