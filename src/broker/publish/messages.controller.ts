import type { IncomingMessage, ServerResponse } from 'node:http';
import { setImmediate } from 'node:timers/promises';
import { Controller, Delete, Inject, Logger, Post, Req, Res, type Type, VERSION_NEUTRAL } from '@nestjs/common';
import {
  respond,
  BATCH_PATH,
  type HttpAnswer,
  type PlatformRequest,
  type PlatformResponse,
  requestOf,
  responseOf,
} from '../../common/http/index.js';
import type { Span } from '../../common/json/index.js';
import { SafeLogger } from '../../common/telemetry/index.js';
import { acknowledgementOf } from '../../core/index.js';
import {
  type BatchParser,
  Message,
  messageOfEvent,
  type PublishHeaders,
  PublishReader,
  PublishRefusedError,
  readStructuredEvent,
} from '../../message/index.js';
import type { Principal } from '../auth/index.js';
import { type DelayReceipt, DelayService } from '../delay/index.js';
import { TopicQueueService, TopicQueueServiceState } from '../topic-queue/index.js';
import { BatchResponse } from './batch-response.js';
import { cancelResponse, cancelTargetOf, DELAYED_PATH, receiptJsonOf } from './delayed-requests.js';
import { hasEventFormat, readSingle } from './event-requests.js';
import { failureResponse } from './failure-response.js';
import { PublishBodyReader } from './publish-body.reader.js';
import { publishHeadersOf } from './publish-headers.js';
import { PUBLISH_PATH } from './publish-path.js';
import { batchErrorTypeOf, inStoreSpan } from './store-span.js';

type SpanReader = Pick<PublishReader, 'read'>;
/** The offset of a stored message, or the receipt of a delayed one. */
type Outcome = PromiseSettledResult<number | DelayReceipt>;

/** Rejecting a message is much slower than accepting one, so a batch yields after this many rejections. */
const REJECTIONS_PER_YIELD = 250;

/**
 * `POST /messages` stores one message and responds with ACK once it is durable.
 *
 * ```
 * {"topic":"order.created","content":{"id":1}}
 * 200 {"acknowledgement":"ACK","topic":"order.created","offset":41}
 * ```
 *
 * `POST /messages/batch` takes one JSON object per line (`application/x-ndjson`) or a JSON array. Each message succeeds
 * or fails independently. The response is an array of results in request order, and a failed result has its own
 * `status`. The response status is 200 if all messages are stored, otherwise that of the first failure.
 *
 * ```
 * {"topic":"order.created","content":{"id":1}}
 * {"topic":"order.paid"}
 * 400 [{"acknowledgement":"ACK",…},{"status":400,"acknowledgement":"NACK","field":"content","reason":"…"}]
 * ```
 *
 * Both routes also take CloudEvents, which are converted to ordinary messages. A delayed message is acknowledged with
 * `id` and `deliverAt` instead of `offset`, and `DELETE /messages/delayed` cancels it.
 *
 * The body is read as raw bytes and the response is written directly, because a parser, DTO or serializer would alter
 * them. Guards apply as usual; interceptors and filters cannot change the response.
 */
@Controller({ path: PUBLISH_PATH, version: VERSION_NEUTRAL })
export class MessagesController {
  private readonly logger = new SafeLogger(new Logger(MessagesController.name));

  constructor(
    @Inject(TopicQueueService) private readonly topicQueues: TopicQueueService,
    @Inject(PublishBodyReader) private readonly bodies: PublishBodyReader,
    @Inject(DelayService) private readonly delays: DelayService,
  ) {}

  @Post()
  async publish(@Req() platformRequest: PlatformRequest, @Res() platformResponse: PlatformResponse): Promise<void> {
    const [request, response] = [requestOf(platformRequest), responseOf(platformResponse)];
    const found = this.bodies.principalOf(request, response);
    const principal = found instanceof Promise ? await found : found;
    if (principal === undefined) return;
    const body = await this.bodies.bodyOf(request, response, this.bodies.single);
    if (body === undefined) return;
    try {
      const headers = publishHeadersOf(request);
      const message = readSingle(request, body.received.bytes, headers, this.bodies.single.maxBytes);
      principal.assertMayPublish(message.topic);
      principal.countMessages(1);
      if (message.delay !== undefined) {
        const receipt = await inStoreSpan(headers, message.topic, () => this.delays.hold(message));
        return this.send(response, { status: 200, body: receiptJsonOf(receipt) });
      }
      const { topic, offset } = await inStoreSpan(headers, message.topic, () => this.topicQueues.append(message));
      this.send(response, { status: 200, body: acknowledgementOf(topic, offset) });
    } catch (error) {
      this.send(response, failureResponse(error, this.logger));
    } finally {
      body.release();
    }
  }

  @Post(BATCH_PATH)
  async publishBatch(
    @Req() platformRequest: PlatformRequest,
    @Res() platformResponse: PlatformResponse,
  ): Promise<void> {
    const [request, response] = [requestOf(platformRequest), responseOf(platformResponse)];
    const found = this.bodies.principalOf(request, response);
    const principal = found instanceof Promise ? await found : found;
    if (principal === undefined) return;
    const body = await this.bodies.bodyOf(request, response, this.bodies.batch);
    if (body === undefined) return;
    try {
      this.send(response, await this.storeBatch(request, body.received, principal));
    } catch (error) {
      this.send(response, failureResponse(error, this.logger));
    } finally {
      body.release();
    }
  }

  @Delete(DELAYED_PATH)
  async cancel(@Req() platformRequest: PlatformRequest, @Res() platformResponse: PlatformResponse): Promise<void> {
    const [request, response] = [requestOf(platformRequest), responseOf(platformResponse)];
    const principal = await this.bodies.principalOf(request, response);
    if (principal === undefined) return;
    try {
      const { topic, id } = cancelTargetOf(request.url ?? '');
      principal.assertMayPublish(topic);
      principal.countMessages(1);
      this.send(response, cancelResponse(await this.delays.cancel(topic, id)));
    } catch (error) {
      this.send(response, failureResponse(error, this.logger));
    }
  }

  /** @throws {PublishRefusedError | AuthError} if the whole batch is rejected */
  private async storeBatch(request: IncomingMessage, batch: BatchParser, principal: Principal): Promise<HttpAnswer> {
    const { idempotencyKey, ...headers } = publishHeadersOf(request);
    if (idempotencyKey !== undefined) {
      throw new PublishRefusedError(
        400,
        'idempotency-key',
        'the header applies to a single message; in a batch, set the "id" field of each message',
      );
    }
    const hasEvents = hasEventFormat(request);
    // The CloudEvents format allows an empty batch.
    if (hasEvents && batch.isEmpty) return { status: 200, body: '[]' };
    const read: (Message | HttpAnswer)[] = [];
    let rejected = 0;
    for (const { bytes, messages } of batch.messages) {
      const reader = hasEvents ? this.eventReader(bytes, headers) : new PublishReader(bytes, headers);
      for (const span of messages) {
        const message = this.readBatchMessage(reader, span, principal);
        read.push(message);
        if (message instanceof Message) continue;
        rejected += 1;
        if (rejected % REJECTIONS_PER_YIELD === 0) await setImmediate();
      }
    }
    principal.countMessages(read.length - rejected);
    const valid = read.filter((message) => message instanceof Message);
    const outcomes = await inStoreSpan(headers, undefined, () => this.storeAll(valid), batchErrorTypeOf);
    const results = new BatchResponse();
    let next = 0;
    for (const message of read) {
      if (!(message instanceof Message)) {
        results.addFailed(message);
        continue;
      }
      const outcome = outcomes[next] as Outcome;
      next += 1;
      if (outcome.status === 'rejected') results.addFailed(failureResponse(outcome.reason, this.logger));
      else if (typeof outcome.value === 'number') results.addStored(message.topic, outcome.value);
      else results.addDelayed(outcome.value);
    }
    return results.response;
  }

  private async storeAll(messages: readonly Message[]): Promise<readonly Outcome[]> {
    if (!messages.some(isDelayed)) return this.topicQueues.appendAll(messages);
    const [stored, held] = await Promise.all([
      this.topicQueues.appendAll(messages.filter((message) => !isDelayed(message))),
      Promise.allSettled(messages.filter(isDelayed).map((message) => this.delays.hold(message))),
    ]);
    const [nextStored, nextHeld] = [stored.values(), held.values()];
    return messages.map((message) => (isDelayed(message) ? nextHeld : nextStored).next().value as Outcome);
  }

  private eventReader(bytes: Buffer, headers: PublishHeaders): SpanReader {
    const { maxBytes } = this.bodies.single;
    return {
      read: ({ start, end }) => messageOfEvent(readStructuredEvent(bytes.subarray(start, end)), headers, maxBytes),
    };
  }

  /** Returns the message, or the error response if it is invalid or not permitted. */
  private readBatchMessage(reader: SpanReader, span: Span, principal: Principal): Message | HttpAnswer {
    const { maxBytes, setting } = this.bodies.single;
    try {
      if (span.end - span.start > maxBytes) {
        throw new PublishRefusedError(413, undefined, `the message is larger than ${setting}, which is ${maxBytes}`);
      }
      const message = reader.read(span);
      principal.assertMayPublish(message.topic);
      return message;
    } catch (error) {
      return failureResponse(error, this.logger);
    }
  }

  private send(response: ServerResponse, result: HttpAnswer): void {
    // During shutdown, clients should reconnect elsewhere.
    const isStopping = this.topicQueues.state !== TopicQueueServiceState.SERVING;
    respond(response, isStopping ? { ...result, headers: { ...result.headers, connection: 'close' } } : result);
  }
}

/** @param path the single-message route, without a leading slash */
export function messagesControllerAt(path: string): Type<MessagesController> {
  if (path === PUBLISH_PATH) return MessagesController;
  @Controller({ path, version: VERSION_NEUTRAL })
  class BrokerMessagesController extends MessagesController {}
  return BrokerMessagesController;
}

function isDelayed({ delay }: Message): boolean {
  return delay !== undefined;
}
