import type { Socket } from 'node:net';
import type { buildConnector, Dispatcher, Pool } from 'undici';
import { closedWhileConnecting, type WaitSignal } from '../../../foundation/common/async/index.js';
import { tolerateContinue, toleratePaddedLength, withUserAgent } from '../../../foundation/common/http-client/index.js';
import { requireUndici } from '../../../foundation/common/packaging/index.js';
import type { Host } from '../../../foundation/core/index.js';
import type { AttemptRequest, AttemptTransport, CancelAttempt } from './attempt-transport.port.js';
import type { TransportAnswer } from './producer-transport.port.js';
import { TransportError } from './transport.error.js';

/** A broker's largest response has one entry for each of 10,000 messages. Anything larger is not from a broker. */
const MAX_RESPONSE_BYTES = 4 * 1024 * 1024;

interface UndiciTransportOptions {
  readonly connections: number;
  readonly connectTimeoutMs: number;
  /** Replaces the pool. The caller owns it. */
  readonly agent?: Dispatcher | undefined;
  readonly ca?: string | Buffer | undefined;
}

/** HTTP/1.1 transport on undici, with keep-alive connections and no pipelining. */
export class UndiciTransport implements AttemptTransport {
  private readonly pool: Pool | undefined;
  private readonly dispatcher: Dispatcher;

  constructor(
    private readonly host: Host,
    { connections, connectTimeoutMs, agent, ca }: UndiciTransportOptions,
  ) {
    // The attempt's timeout covers everything except a pending connect, which it cannot cancel.
    const createPool = (): Pool =>
      new (requireUndici().Pool)(host.origin, {
        connections,
        pipelining: 1,
        allowH2: false,
        headersTimeout: 0,
        bodyTimeout: 0,
        connect: connectorOf(connectTimeoutMs, ca),
      });
    this.pool = agent === undefined ? createPool() : undefined;
    this.dispatcher = agent ?? (this.pool as Pool).compose(toleratePaddedLength);
  }

  send(request: AttemptRequest): Promise<TransportAnswer> {
    return this.exchange('POST', request, request.body);
  }

  cancel(request: CancelAttempt): Promise<TransportAnswer> {
    return this.exchange('DELETE', request, null);
  }

  private exchange(
    method: 'POST' | 'DELETE',
    { path, headers, signal }: AttemptRequest | CancelAttempt,
    body: Buffer | null,
  ): Promise<TransportAnswer> {
    return new Promise((resolve, reject) => {
      const exchange = new Exchange(signal, resolve, reject);
      const { origin, path: base } = this.host;
      try {
        this.dispatcher.dispatch(
          { origin, method, path: `${base}${path}`, headers: withUserAgent(headers), body },
          exchange,
        );
      } catch (error) {
        exchange.fail(reasonOf(error), error);
      }
    });
  }

  async close(): Promise<void> {
    await this.pool?.destroy();
  }
}

function connectorOf(timeoutMs: number, ca: string | Buffer | undefined): buildConnector.connector {
  const connect = requireUndici().buildConnector({
    timeout: timeoutMs,
    allowH2: false,
    ...(ca !== undefined && { ca }),
  });
  return (options, callback) => {
    // undici would wait forever for a socket that closes without an error, and its pool would lose the connection.
    const onClose = (): void => callback(closedWhileConnecting(), null);
    // The connector returns the socket, although its type does not say so.
    const socket = connect(options, (...outcome) => {
      socket.off('close', onClose);
      if (outcome[0] === null) tolerateContinue(outcome[1]);
      callback(...outcome);
    }) as unknown as Socket;
    socket.once('close', onClose);
  };
}

type Controller = Pick<Dispatcher.DispatchController, 'abort'>;

/** One request and its outcome. Events after the outcome are ignored. */
class Exchange implements Dispatcher.DispatchHandler {
  private controller: Controller | undefined;
  private isSettled = false;
  private status = 0;
  private headers: TransportAnswer['headers'] = {};
  private chunks: Buffer[] = [];
  private bytes = 0;

  constructor(
    private readonly signal: WaitSignal,
    private readonly resolve: (response: TransportAnswer) => void,
    private readonly reject: (error: TransportError) => void,
  ) {
    if (signal.aborted) this.onAbort();
    else signal.addEventListener('abort', this.onAbort);
  }

  /** Called when a connection is ready, just before the request is written. */
  onRequestStart(controller: Controller): void {
    if (this.isSettled) controller.abort(new Error('aborted'));
    else this.controller = controller;
  }

  onResponseStart(_controller: unknown, status: number, headers: Record<string, string | string[] | undefined>): void {
    // A 1xx response is only informational.
    if (status < 200) return;
    this.status = status;
    this.headers = headers;
    if (Number(headers['content-length']) > MAX_RESPONSE_BYTES) this.failAsTooLarge();
  }

  onResponseData(_controller: unknown, chunk: Buffer): void {
    if (this.isSettled) return;
    this.bytes += chunk.length;
    if (this.bytes > MAX_RESPONSE_BYTES) this.failAsTooLarge();
    else this.chunks.push(chunk);
  }

  onResponseEnd(): void {
    if (this.settle()) this.resolve({ status: this.status, headers: this.headers, body: Buffer.concat(this.chunks) });
  }

  onResponseError(_controller: unknown, error: Error): void {
    this.fail(reasonOf(error), error);
  }

  // A dispatcher of undici 5 or 6 calls the next five methods instead. Later versions prefer those above.

  onConnect(abort: (reason?: Error) => void): void {
    this.onRequestStart({ abort });
  }

  onHeaders(status: number, rawHeaders: Buffer[]): boolean {
    this.onResponseStart(undefined, status, requireUndici().util.parseHeaders(rawHeaders));
    return true;
  }

  onData(chunk: Buffer): boolean {
    this.onResponseData(undefined, chunk);
    return true;
  }

  onComplete(): void {
    this.onResponseEnd();
  }

  onError(error: Error): void {
    this.onResponseError(undefined, error);
  }

  fail(reason: string, cause?: unknown): void {
    if (!this.settle()) return;
    this.reject(new TransportError(reason, this.controller !== undefined, cause === undefined ? undefined : { cause }));
    // Closes the connection, whose next response would be ambiguous. Has no effect if the exchange is over.
    this.controller?.abort(new Error(reason));
  }

  private failAsTooLarge(): void {
    this.fail(`the response is larger than ${MAX_RESPONSE_BYTES} bytes`);
  }

  private readonly onAbort = (): void => this.fail('aborted');

  private settle(): boolean {
    if (this.isSettled) return false;
    this.isSettled = true;
    this.signal.removeEventListener('abort', this.onAbort);
    return true;
  }
}

const UNTRUSTED = "the broker's certificate is not trusted; check the option ca";
const DESCRIPTIONS: ReadonlyMap<string, string> = new Map([
  ['ECONNREFUSED', 'connection refused'],
  ['ECONNRESET', 'connection lost'],
  ['EPIPE', 'connection lost'],
  ['UND_ERR_SOCKET', 'connection lost'],
  ['UND_ERR_CONNECT_TIMEOUT', 'connect timed out'],
  ['ENOTFOUND', 'host not found'],
  ['DEPTH_ZERO_SELF_SIGNED_CERT', UNTRUSTED],
  ['SELF_SIGNED_CERT_IN_CHAIN', UNTRUSTED],
  ['UNABLE_TO_GET_ISSUER_CERT_LOCALLY', UNTRUSTED],
  ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', UNTRUSTED],
  ['ERR_TLS_CERT_ALTNAME_INVALID', "the broker's certificate is for another host name"],
]);
const CODE = /^[A-Z][A-Z0-9_]{0,63}$/;

/** Uses the error code, never the error message, which may quote the request. */
function reasonOf(error: unknown): string {
  const code = typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined;
  if (typeof code !== 'string' || !CODE.test(code)) return 'the request failed';
  return `${DESCRIPTIONS.get(code) ?? 'the request failed'} (${code})`;
}
