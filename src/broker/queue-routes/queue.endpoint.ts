import { isUtf8 } from 'node:buffer';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Readable } from 'node:stream';
import { Inject, Injectable, Logger, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import { systemClock, WaitEnd } from '../../foundation/common/async/index.js';
import {
  type BodyBuffer,
  type BodyRule,
  type HttpAnswer,
  intoBuffer,
  JSON_TYPE,
  onClose,
  type PlatformRequest,
  type PlatformResponse,
  rejectionResponse,
  requestOf,
  respond,
  respondWithoutReading,
  responseOf,
} from '../../foundation/common/http/index.js';
import { SafeLogger } from '../../foundation/common/telemetry/index.js';
import {
  DEFAULT_QUEUE_PREFIX,
  ErrorCode,
  errorStack,
  InvalidValueError,
  JOB_STREAM_HEADER,
  JOB_STREAM_TYPE,
  MmmqError,
} from '../../foundation/core/index.js';
import type { QueueAccess } from '../../jobs/queues/model/index.js';
import type { QueueServer, RequestContext, Reservation } from '../../jobs/queues/protocol/index.js';
import { AuthError, type Principal } from '../auth/index.js';
import { authResponse, PublishBodyReader } from '../publish/index.js';
import { holdUntilSent, BrokerQueues, type ProtocolCode } from '../job-queues/index.js';
import { BROKER_SETTINGS, type BrokerSettings } from '../settings/index.js';
import { CallStream } from './call-stream.js';
import type { PlainAction, PlainJobs } from './plain-jobs.js';

const MAX_TAKE_LENGTH = 8_192;
const OFFERS_STREAM = { [JOB_STREAM_HEADER]: '1' };
const NO_BYTES = Buffer.alloc(0);

/** Paths appear only in the log. */
const FAILURES: Partial<Record<ErrorCode, readonly [status: number, reason: string]>> = {
  [ErrorCode.DISK_FULL]: [507, "the broker's disk is full; retry later"],
  [ErrorCode.CLOSED]: [503, 'the broker is stopping; retry later'],
};

/** An authenticated request whose body has arrived. */
interface Exchange {
  readonly principal: Principal;
  readonly bytes: Buffer;
  readonly store: ProtocolCode;
  readonly memory: Reservation;
  /** Aborts when the client leaves or the broker stops. */
  readonly signal: WaitEnd;
  /** Returns the body's share of the budget. A request that waits must not keep others out. */
  release(): void;
}

/** Admits the requests of the queue routes, and turns their failures into responses. */
@Injectable()
export class QueueEndpoint implements OnApplicationBootstrap, OnModuleDestroy {
  readonly rule: BodyRule<BodyBuffer>;
  readonly #logger = new SafeLogger(new Logger('Queues'));
  readonly #inFlight = new Set<WaitEnd>();
  readonly #streams = new Set<CallStream>();
  #plain: Promise<PlainJobs> | undefined;
  #server: Promise<QueueServer> | undefined;
  #longPolls = 0;
  #isStopping = false;

  constructor(
    @Inject(BROKER_SETTINGS) private readonly settings: BrokerSettings,
    @Inject(BrokerQueues) private readonly brokerQueues: BrokerQueues,
    @Inject(PublishBodyReader) private readonly bodies: PublishBodyReader,
  ) {
    this.rule = {
      mediaTypes: [JSON_TYPE],
      maxBytes: settings.queues.maxRequestBytes,
      setting: 'mmmq.broker.queues.max-request-bytes',
      receive: intoBuffer,
    };
  }

  onApplicationBootstrap(): void {
    if (this.settings.queues.serve !== false) this.brokerQueues.keepRemovingExpired();
  }

  /** Reads the body before the application's parsers do, but only for a token with a queue scope. */
  claim(
    request: IncomingMessage,
    response: ServerResponse,
    rule: BodyRule,
    next: () => void,
    source: Readable = request,
  ): void {
    const principal = this.bodies.authenticate(request, response, source, withQueueScope);
    if (source !== request || !isStream(request))
      return this.bodies.claimFor(principal, request, response, rule, next, source);
    const proceed = (found: Principal | undefined): void => void (found !== undefined && next());
    void Promise.resolve(principal).then(proceed);
  }

  /** The protocol of `mmmq/bullmq`. */
  calls(request: PlatformRequest, response: PlatformResponse): Promise<void> {
    if (isStream(requestOf(request))) return this.#openStream(requestOf(request), responseOf(response));
    return this.#serve(request, response, async ({ principal, bytes, memory, signal }) => {
      const answer = await runCalls(await this.#serverOf(await this.brokerQueues.queues()), principal, bytes, {
        signal,
        memory,
      });
      return answer.status === 200 ? { ...answer, headers: OFFERS_STREAM } : answer;
    });
  }

  plain(
    action: PlainAction,
    request: PlatformRequest,
    response: PlatformResponse,
    names: { readonly queue: string; readonly id?: string },
  ): Promise<void> {
    return this.#serve(request, response, async ({ principal, bytes, store, memory, signal, release }) => {
      const queue = qualifiedName(names.queue, requestOf(request).url ?? '');
      principal.assertMayUseQueue(queue);
      const jobs = await (this.#plain ??= import('./plain-jobs.js').then(
        ({ PlainJobs }) => new PlainJobs(this.#logger),
      ));
      // Only a take waits, and padding must not let it hold memory outside the budget.
      if (action === 'take' && bytes.length > MAX_TAKE_LENGTH)
        return rejectionResponse({
          status: 413,
          reason: `the body of a take is longer than ${MAX_TAKE_LENGTH} bytes`,
        });
      const queues = await this.brokerQueues.queues();
      // A plain worker outlives the broker, so its locks must survive a restart.
      const allowance = store.allowancesOf(memory);
      const limits = { ...(await this.brokerQueues.limits()), ages: store.ANY_AGE };
      const client = queues.client({ limits, isRemote: true, allowance });
      // A take that began again would lose its job.
      const call = action === 'take' ? store.waitingForRoom(client, memory, signal) : client;
      const wait = (timeoutMs: number, endsWithWork: boolean): Promise<void> => {
        release();
        memory.set(0);
        return this.#longPoll(() =>
          endsWithWork ? queues.waitForWork(queue, timeoutMs, signal) : systemClock.sleep(timeoutMs, signal),
        );
      };
      const run = (): Promise<HttpAnswer> =>
        jobs[action]({ call, queue, id: names.id ?? '', text: bytes.toString(), principal, signal, wait });
      try {
        return await (action === 'take' ? run() : store.runWithin(memory, bytes, signal, run));
      } catch (error) {
        if (error instanceof store.RequestError) return rejectionResponse({ status: 413, reason: error.message });
        if (!(error instanceof store.NoRoomError) || error.isFinal) throw error;
        return rejectionResponse({ status: 429, reason: error.message });
      }
    });
  }

  /** Ends the long polls and the streams, for which the HTTP server would otherwise wait. */
  async onModuleDestroy(): Promise<void> {
    this.#isStopping = true;
    for (const end of this.#inFlight) end.end();
    for (const stream of this.#streams) stream.close();
    (await this.#server)?.close();
  }

  /** The application's middleware and guards have run by now. */
  async #openStream(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const principal = await this.bodies.authenticate(request, response, request, withQueueScope);
    if (principal === undefined) return;
    try {
      const rejection = this.#rejectionOf(NO_BYTES);
      if (rejection !== undefined) return respondWithoutReading(request, response, rejection);
      const server = await this.#serverOf(await this.brokerQueues.queues());
      const store = await this.brokerQueues.code();
      if (request.socket.destroyed) return;
      const stream: CallStream = new CallStream(request, response, {
        store,
        server,
        run: (body, context) => runCalls(server, principal, body, context),
        isAuthorized: () => this.bodies.isStill(principal, request),
        onClose: () => void this.#streams.delete(stream),
      });
      this.#streams.add(stream);
      // A parser that has read the body leaves nothing to serve.
      if (this.#isStopping || request.readableEnded) stream.close();
    } catch (error) {
      respondWithoutReading(request, response, this.#failureOf(error));
    }
  }

  #serverOf(queues: QueueAccess): Promise<QueueServer> {
    const { maxRequestBytes, maxLongPolls } = this.settings.queues;
    if (this.#isStopping) throw new MmmqError(ErrorCode.CLOSED, 'stopping');
    return (this.#server ??= Promise.all([this.brokerQueues.code(), this.brokerQueues.limits()]).then(
      ([{ QueueServer }, limits]) => new QueueServer(queues, { limits, maxRequestBytes, maxLongPolls }),
    ));
  }

  async #longPoll(wait: () => Promise<void>): Promise<void> {
    const { maxLongPolls } = this.settings.queues;
    if (this.#longPolls >= maxLongPolls)
      throw AuthError.later(
        429,
        `${maxLongPolls} requests are waiting (mmmq.broker.queues.max-long-polls); retry later`,
        0,
      );
    this.#longPolls += 1;
    try {
      await wait();
    } finally {
      this.#longPolls -= 1;
    }
  }

  async #serve(
    platformRequest: PlatformRequest,
    platformResponse: PlatformResponse,
    handle: (exchange: Exchange) => Promise<HttpAnswer>,
  ): Promise<void> {
    const [request, response] = [requestOf(platformRequest), responseOf(platformResponse)];
    const principal = await this.bodies.authenticate(request, response, request, withQueueScope);
    if (principal === undefined) return;
    const hasBody = request.method === 'POST';
    let body = hasBody ? await this.bodies.bodyOf(request, response, this.rule) : undefined;
    if (hasBody && body === undefined) return;
    const release = (): void => {
      body?.release();
      body = undefined;
    };
    const signal = new WaitEnd();
    const unwatch = onClose(request.socket, () => signal.end());
    if (request.socket.destroyed) signal.end();
    this.#inFlight.add(signal);
    let memory: Reservation | undefined;
    try {
      const bytes = body?.received.bytes ?? NO_BYTES;
      const run = async (): Promise<HttpAnswer> => {
        const store = await this.brokerQueues.code();
        memory = new store.Reservation();
        return handle({ principal, bytes, store, memory, signal, release });
      };
      const answer = this.#rejectionOf(bytes) ?? (await run().catch((error: unknown) => this.#failureOf(error)));
      // An idle connection would delay the shutdown.
      if (this.#isStopping && !response.headersSent) response.setHeader('connection', 'close');
      respond(response, answer);
    } finally {
      if (memory !== undefined) holdUntilSent(memory, response);
      this.#inFlight.delete(signal);
      unwatch();
      release();
    }
  }

  #rejectionOf(body: Buffer): HttpAnswer | undefined {
    const { unavailable } = this.brokerQueues;
    if (unavailable !== undefined) return rejectionResponse({ status: 404, reason: unavailable });
    if (this.settings.queues.serve === false)
      return rejectionResponse({
        status: 404,
        reason: 'this broker does not serve job queues: mmmq.broker.queues.serve is false',
      });
    if (this.#isStopping) return this.#failureOf(new MmmqError(ErrorCode.CLOSED, 'stopping'));
    return isUtf8(body) ? undefined : rejectionResponse({ status: 400, reason: 'the body must be valid UTF-8' });
  }

  #failureOf(error: unknown): HttpAnswer {
    if (error instanceof AuthError) return authResponse(error);
    if (error instanceof InvalidValueError) return rejectionResponse({ status: 400, reason: error.message });
    if (error instanceof MmmqError && error.code === ErrorCode.QUEUE_LIMIT)
      return rejectionResponse({ status: 422, reason: withBrokerSetting(error.message) });
    const known = error instanceof MmmqError ? FAILURES[error.code] : undefined;
    if (known === undefined) this.#logger.error('a queue request failed', errorStack(error));
    const [status, reason] = known ?? [
      503,
      "the request failed and may or may not have taken effect; see the broker's log",
    ];
    return rejectionResponse({ status, reason });
  }
}

function isStream({ headers, url = '' }: IncomingMessage): boolean {
  return headers['content-type'] === JOB_STREAM_TYPE && /\/calls\/?(?:\?|$)/i.test(url);
}

async function runCalls(
  server: QueueServer,
  principal: Principal,
  body: Buffer,
  { signal, memory }: Pick<RequestContext, 'signal' | 'memory'>,
): Promise<HttpAnswer> {
  let denied: AuthError | undefined;
  const admit = (newJobs: number): void => {
    try {
      principal.countMessages(newJobs);
    } catch (error) {
      throw (denied = error as AuthError);
    }
  };
  const answer = await server.handle(body, { signal, memory, admit, mayUse: (queue) => principal.mayUseQueue(queue) });
  if (denied !== undefined) return authResponse(denied);
  return answer.status === 429 ? { ...answer, headers: { 'retry-after': '1' } } : answer;
}

function withQueueScope(principal: Principal): Principal {
  principal.assertMayUseQueue();
  return principal;
}

/** The store names the option of a connection, but the broker's settings decide here. */
function withBrokerSetting(message: string): string {
  return message.replace(
    /limits\.(\w+) of the connection/,
    (_, name: string) => `mmmq.broker.queues.${name.replaceAll(/[A-Z]/g, '-$&').toLowerCase()}`,
  );
}

function qualifiedName(queue: string, url: string): string {
  const queryAt = url.indexOf('?');
  const query = new URLSearchParams(queryAt < 0 ? '' : url.slice(queryAt));
  const unknown = [...query.keys()].find((key) => key !== 'prefix');
  if (unknown !== undefined)
    throw new InvalidValueError('query parameter', unknown, 'only prefix is known; other fields go in the body');
  if (queue === '' || queue.includes(':'))
    throw new InvalidValueError('queue name', queue, 'must not be empty or contain ":"');
  return `${query.get('prefix') || DEFAULT_QUEUE_PREFIX}:${queue}`;
}
