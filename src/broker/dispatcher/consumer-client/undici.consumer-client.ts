import type { Socket } from 'node:net';
import { Injectable } from '@nestjs/common';
import type { buildConnector, Dispatcher } from 'undici';
import { tolerateContinue, toleratePaddedLength, withUserAgent } from '../../../foundation/common/http-client/index.js';
import { requireUndici } from '../../../foundation/common/packaging/index.js';
import type { ConsumerClient, ConsumerReply, ConsumerRequest } from '../../../foundation/core/index.js';
import { Attempt, type ResponseHeaders } from './attempt.js';
import { hasStoppedListening } from './crash-probe.js';
import { DeliveryFailure } from './failure.js';

/** No timeout, because the attempt has its own. Shared, so that any connection can resume a TLS session. */
let sharedConnector: buildConnector.connector | undefined;

/**
 * The default consumer client: undici, with one keep-alive connection per attempt in flight.
 *
 * undici's Pool cannot abort a pending connect, so an attempt that times out against a silent address would leak its
 * socket. This class keeps its own idle connections per origin. An attempt holds one exclusively, from connect to the
 * last byte, without pipelining. So no connector offers HTTP/2.
 *
 * It uses no redirects, decompression or proxy, regardless of the environment.
 */
@Injectable()
export class UndiciConsumerClient implements ConsumerClient {
  /** Idle connections by origin. The most recently used is taken first, so that the others can time out and close. */
  private readonly free = new Map<string, Connection[]>();
  private closed = false;
  /** @internal */
  protected connector: buildConnector.connector = (sharedConnector ??= requireUndici().buildConnector({
    timeout: 0,
    allowH2: false,
  }));
  /**
   * Whether connections go to a proxy, whose refusal says nothing about the consumer.
   * @internal
   */
  protected isProxied = false;

  post(request: ConsumerRequest): Promise<ConsumerReply> {
    if (this.closed || request.signal.aborted) return Promise.resolve(DeliveryFailure.stopping);
    const { origin } = request.host;
    const connection = this.free.get(origin)?.pop() ?? new Connection(origin, this.connector);
    const attempt = new Attempt(request, (isComplete) => {
      connection.detach();
      if (isComplete && !connection.isSending && !this.closed) this.keep(origin, connection);
      else void connection.destroy();
    });
    connection.post(request, attempt);
    return request.detectsCrash === true && !this.isProxied
      ? this.withCrashCheck(request, attempt.reply)
      : attempt.reply;
  }

  async close(): Promise<void> {
    this.closed = true;
    const connections = [...this.free.values()].flat();
    this.free.clear();
    await Promise.all(connections.map((connection) => connection.destroy()));
  }

  private async withCrashCheck(request: ConsumerRequest, pending: Promise<ConsumerReply>): Promise<ConsumerReply> {
    const reply = await pending;
    if (reply.kind === 'answer' || reply.failureCause?.kind !== 'dropped') return reply;
    const hasCrashed = await hasStoppedListening(request.host.origin, this.connector, request.signal);
    return hasCrashed ? { ...reply, hasCrashed } : reply;
  }

  private keep(origin: string, connection: Connection): void {
    const free = this.free.get(origin);
    if (free === undefined) this.free.set(origin, [connection]);
    else free.push(connection);
  }
}

/** Allowance for bytes outside the response body: headers, 1xx responses and chunk framing. */
const MAX_RESPONSE_OVERHEAD_BYTES = 128 * 1024;

/** One undici client with at most one socket, opened on demand and reopened after the consumer closes it. */
class Connection {
  private readonly client: Dispatcher;
  private socket: Socket | undefined;
  private attempt: Attempt | undefined;
  private maxAnswerBytes = 0;
  /** The socket's `bytesRead` when the attempt started. */
  private bytesReadBefore = 0;

  constructor(origin: string, connect: buildConnector.connector) {
    const { Client } = requireUndici();
    this.client = new Client(origin, {
      pipelining: 1,
      headersTimeout: 0,
      bodyTimeout: 0,
      connect: (options, callback) => {
        // The connector returns the socket, although its type does not say so. Only the socket can abort a connect.
        this.socket = connect(options, (...outcome) => {
          // Through a proxy, requests use a TLS socket inside the one that was returned.
          const [, connected] = outcome;
          if (connected && connected !== this.socket) tolerateContinue((this.socket = connected));
          this.bytesReadBefore = 0;
          this.socket?.on('readable', () => this.checkBytesRead());
          callback(...outcome);
        }) as unknown as Socket;
        tolerateContinue(this.socket);
      },
    }).compose(toleratePaddedLength);
  }

  /** Whether part of the last request is unsent: the consumer responded early and may never read it. */
  get isSending(): boolean {
    return this.socket !== undefined && this.socket.writableLength > 0;
  }

  post({ host, path, headers, body, maxAnswerBytes }: ConsumerRequest, attempt: Attempt): void {
    this.attempt = attempt;
    this.maxAnswerBytes = maxAnswerBytes;
    this.bytesReadBefore = this.socket?.bytesRead ?? 0;
    this.client.dispatch(
      { method: 'POST', path: `${host.path}${path}`, headers: withUserAgent(headers), body },
      new ResponseHandler(attempt),
    );
  }

  /** The attempt counts only body bytes. Endless headers or framing would otherwise starve the event loop. */
  private checkBytesRead(): void {
    const bytes = (this.socket?.bytesRead ?? 0) - this.bytesReadBefore;
    if (bytes > this.maxAnswerBytes + MAX_RESPONSE_OVERHEAD_BYTES) this.attempt?.failAsTooLarge();
  }

  /** Drops the reference to the attempt, whose message may be large. */
  detach(): void {
    this.attempt = undefined;
  }

  async destroy(): Promise<void> {
    const destroyed = this.client.destroy();
    this.socket?.destroy();
    await destroyed;
  }
}

/** Forwards undici's response events to the attempt. */
class ResponseHandler implements Dispatcher.DispatchHandler {
  constructor(private readonly attempt: Attempt) {}

  /** Without this method, undici treats the object as a legacy handler. */
  onRequestStart(): void {}

  onResponseStart(_controller: Dispatcher.DispatchController, status: number, headers: ResponseHeaders): void {
    // 1xx is not the final response.
    if (status >= 200) this.attempt.receiveHeaders(status, headers);
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Buffer): void {
    this.attempt.receive(chunk);
  }

  onResponseEnd(): void {
    this.attempt.end();
  }

  onResponseError(_controller: Dispatcher.DispatchController, error: Error): void {
    this.attempt.fail(isUpgrade(error) ? DeliveryFailure.unexpectedUpgrade : DeliveryFailure.ofError(error));
  }
}

/** This error shares its code with a closed connection, so only undici's constant message identifies it. */
function isUpgrade(error: Error): boolean {
  return error.message === 'bad upgrade' && error instanceof requireUndici().errors.SocketError;
}
