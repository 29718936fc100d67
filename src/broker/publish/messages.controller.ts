import type { IncomingMessage, ServerResponse } from 'node:http';
import { setImmediate } from 'node:timers/promises';
import { Controller, Inject, Logger, Post, Req, Res, type Type, VERSION_NEUTRAL } from '@nestjs/common';
import {
  respond,
  BATCH_PATH,
  type HttpAnswer,
  type PlatformRequest,
  type PlatformResponse,
  rejectionResponse,
  requestOf,
  responseOf,
} from '../../common/http/index.js';
import type { Span } from '../../common/json/index.js';
import { SafeLogger } from '../../common/telemetry/index.js';
import { Acknowledgement, acknowledgementOf, ErrorCode, errorStack, MmmqError } from '../../core/index.js';
import {
  type BatchParser,
  Message,
  messageOfEvent,
  type PublishHeaders,
  PublishReader,
  PublishRefusedError,
  readStructuredEvent,
} from '../../message/index.js';
import { AuthError, type Principal } from '../auth/index.js';
import { TopicQueueService, TopicQueueServiceState } from '../topic-queue/index.js';
import { authResponse } from './auth-response.js';
import { BatchResponse } from './batch-response.js';
import { hasEventFormat, readSingle } from './event-requests.js';
import { PublishBodyReader } from './publish-body.reader.js';
import { publishHeadersOf } from './publish-headers.js';
import { PUBLISH_PATH } from './publish-path.js';
import { batchErrorTypeOf, inStoreSpan } from './store-span.js';

type SpanReader = Pick<PublishReader, 'read'>;

/** Reasons sent to producers for broker-side failures. Paths appear only in the log and `GET /health/ready`. */
const REASONS: Partial<Record<ErrorCode, string>> = {
  [ErrorCode.DISK_FULL]: "the broker's disk is full; retry later",
  [ErrorCode.TOO_MANY_TOPICS]: 'the broker has reached mmmq.broker.topics.max-count; retry after the limit is raised',
  [ErrorCode.APPEND_FAILED]: "the broker's disk failed and the message may or may not be stored; retry with an id",
  [ErrorCode.TOPIC_REFUSING]:
    'the topic rejects messages until its files are reopened after a failed append; retry later',
  [ErrorCode.IO]: "the broker's disk failed; retry with an id",
  [ErrorCode.LOCKED]: "another process may have taken over the broker's data directory; see the broker's log",
  [ErrorCode.CLOSED]: 'the broker is starting or stopping; retry later',
};

/** Status 507: a storage limit was reached and the message is definitely not stored. */
const INSUFFICIENT_STORAGE: ReadonlySet<ErrorCode> = new Set([ErrorCode.DISK_FULL, ErrorCode.TOO_MANY_TOPICS]);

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
 * Both routes also take CloudEvents, which are converted to ordinary messages.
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
      const { topic, offset } = await inStoreSpan(headers, message.topic, () => this.topicQueues.append(message));
      this.send(response, { status: 200, body: acknowledgementOf(topic, offset) });
    } catch (error) {
      this.send(response, this.failureResponse(error));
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
      this.send(response, this.failureResponse(error));
    } finally {
      body.release();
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
    const outcomes = await inStoreSpan(headers, undefined, () => this.topicQueues.appendAll(valid), batchErrorTypeOf);
    const results = new BatchResponse();
    let next = 0;
    for (const message of read) {
      if (!(message instanceof Message)) {
        results.addFailed(message);
        continue;
      }
      const outcome = outcomes[next] as PromiseSettledResult<number>;
      next += 1;
      if (outcome.status === 'fulfilled') results.addStored(message.topic, outcome.value);
      else results.addFailed(this.failureResponse(outcome.reason));
    }
    return results.response;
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
      return this.failureResponse(error);
    }
  }

  private send(response: ServerResponse, result: HttpAnswer): void {
    // During shutdown, clients should reconnect elsewhere.
    const isStopping = this.topicQueues.state !== TopicQueueServiceState.SERVING;
    respond(response, isStopping ? { ...result, headers: { ...result.headers, connection: 'close' } } : result);
  }

  private failureResponse(error: unknown): HttpAnswer {
    if (error instanceof PublishRefusedError) return rejectionResponse(error);
    if (error instanceof AuthError) return authResponse(error);
    const reason = error instanceof MmmqError ? REASONS[error.code] : undefined;
    if (error instanceof MmmqError && reason !== undefined)
      return notStored(INSUFFICIENT_STORAGE.has(error.code) ? 507 : 503, reason);
    this.logger.error('a publish failed unexpectedly', errorStack(error));
    return notStored(503, 'the broker failed unexpectedly; see its log');
  }
}

/** @param path the single-message route, without a leading slash */
export function messagesControllerAt(path: string): Type<MessagesController> {
  if (path === PUBLISH_PATH) return MessagesController;
  @Controller({ path, version: VERSION_NEUTRAL })
  class BrokerMessagesController extends MessagesController {}
  return BrokerMessagesController;
}

function notStored(status: 503 | 507, reason: string): HttpAnswer {
  return { status, body: JSON.stringify({ acknowledgement: Acknowledgement.NACK, reason }) };
}
