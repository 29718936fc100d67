import { Logger } from '@nestjs/common';
import { inMessageSpan, isTraced, SafeLogger } from '../common/telemetry/index.js';
import { type ConsumerSettings, NoListener } from './consumer.options.js';
import { readContent } from './content.reader.js';
import { deduplicationIdOf } from './deduplication-id.js';
import { type Delivery, NO_OFFSET, readMessage, type ReadMessage } from './delivery.reader.js';
import type { Listener } from './listener.js';
import type { ListenerTable } from './listener.table.js';
import type { MessageContext } from './message-context.js';
import { RetryLater } from './retry-later.error.js';
import { readable, stackOf, type Verdict, verdictOf } from './verdict.js';

const ACK: Verdict = { kind: 'ack' };
const STOPPING: Verdict = { kind: 'later', reason: 'the application is stopping; retry later' };

/** Calls the listener for a message and converts the result to a verdict. */
export class ListenerCaller {
  private readonly logger = new SafeLogger(new Logger('Consumer'));

  constructor(
    private readonly listeners: ListenerTable,
    private readonly settings: Pick<ConsumerSettings, 'noListener' | 'deduplication' | 'offsetIdsBefore'>,
    private readonly isStopping: () => boolean,
  ) {}

  /**
   * Never throws because of a listener.
   * @param index position of the message in the delivery
   * @throws {InvalidDeliveryError} if the message is malformed
   */
  async handle(delivery: Delivery, index: number, signal: AbortSignal): Promise<Verdict> {
    const message = readMessage(delivery.messages[index] as Buffer);
    const context = contextOf(delivery, index, message, signal);
    const listener = this.listeners.listenerFor(delivery.topic, delivery.dispatcher);
    if (listener === undefined) return this.withoutListener(context);
    if (!isTraced(context.traceparent)) return await this.callOnce(listener, message, context);
    const { topic, dispatcher } = context;
    return await inMessageSpan({ name: 'process', parent: context, topic, dispatcher, errorTypeOf }, () =>
      this.callOnce(listener, message, context),
    );
  }

  private withoutListener(context: MessageContext): Verdict {
    const reason = `no listener of the consumer matches the topic ${context.topic}`;
    switch (this.settings.noListener) {
      case NoListener.ACKNOWLEDGE:
        return ACK;
      case NoListener.RETRY:
        this.logger.warn(`${describeMessage(context)}: ${reason}; the message will be retried`);
        return { kind: 'later', reason };
      default:
        this.logger.warn(`${describeMessage(context)}: ${reason}; the message is rejected`);
        return { kind: 'nack', retry: false, reason };
    }
  }

  private async callOnce(listener: Listener, message: ReadMessage, context: MessageContext): Promise<Verdict> {
    const { deduplication, offsetIdsBefore } = this.settings;
    // With neither an id nor an offset, a redelivery looks like a new message with the same content.
    const isIdentifiable = context.id !== undefined || context.offset !== NO_OFFSET;
    if (deduplication === undefined || !isIdentifiable) return await this.call(listener, message, context);
    let verdict: Verdict | undefined;
    const work = async (): Promise<void> => {
      verdict = await this.call(listener, message, context);
      // Throw so that failed work is not recorded as done.
      if (verdict.kind !== 'ack') throw new Error(verdict.reason);
    };
    try {
      await deduplication.once(deduplicationIdOf(context, message.content, offsetIdsBefore), work);
      // A store that swallows the failure must not turn it into an ACK.
      return verdict ?? ACK;
    } catch (error) {
      if (verdict !== undefined && verdict.kind !== 'ack') return verdict;
      // The store failed, not the listener, so this does not count against the resend limit.
      this.logger.error(`${describeMessage(context)}: deduplication failed`, stackOf(readable(error)));
      return { kind: 'later', reason: "the consumer's deduplication failed" };
    }
  }

  private async call(listener: Listener, message: ReadMessage, context: MessageContext): Promise<Verdict> {
    try {
      const content = await readContent(message.content, listener.options);
      // This call may have waited a long time for another request with the same message.
      context.signal.throwIfAborted();
      if (this.isStopping()) return STOPPING;
      await listener.call(content, context);
      return ACK;
    } catch (thrown) {
      const error = readable(thrown);
      const verdict = verdictOf(error, context.signal);
      const what = `${describeMessage(context)}: ${listener.name}`;
      if (verdict.kind === 'nack' && this.isStopping()) {
        // The shutdown may have caused the failure, even one that the listener reports as a Reject.
        this.logger.warn(`${what} failed during shutdown; the message will be retried: ${verdict.reason}`);
        return { kind: 'later', reason: verdict.reason };
      }
      this.logFailure(what, verdict, error);
      return verdict;
    }
  }

  private logFailure(what: string, verdict: Verdict, error: unknown): void {
    if (verdict.kind === 'ack') return;
    const { reason } = verdict;
    if (verdict.kind === 'later')
      this.logger.warn(
        `${what} ${error instanceof RetryLater ? 'deferred the message' : 'did not finish in time'}: ${reason}`,
      );
    else if (verdict.retry) this.logger.error(`${what} failed: ${reason}`, stackOf(error));
    else this.logger.warn(`${what} rejected the message: ${reason}`);
  }
}

function errorTypeOf({ kind }: Verdict): string | undefined {
  return kind === 'ack' ? undefined : kind;
}

function contextOf(
  { topic, offset, attempt, dispatcher, redrive, replay }: Delivery,
  index: number,
  message: ReadMessage,
  signal: AbortSignal,
): MessageContext {
  const { id, key, headers = [], timestamp, traceparent, tracestate } = message;
  const ownHeaders = Object.create(null) as Record<string, string>;
  for (const [name, value] of headers) ownHeaders[name] = value;
  return {
    topic,
    offset: offset + index,
    attempt,
    dispatcher,
    id,
    key,
    headers: ownHeaders,
    timestamp,
    traceparent,
    tracestate,
    redrive,
    replay,
    signal,
  };
}

/** Identifies the message in logs. Never includes its content. */
function describeMessage({ dispatcher, topic, offset, attempt }: MessageContext): string {
  if (offset === NO_OFFSET) return `topic ${topic}`;
  return `dispatcher ${dispatcher}, topic ${topic}, offset ${offset}, attempt ${attempt}`;
}
