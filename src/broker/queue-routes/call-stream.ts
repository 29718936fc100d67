import { isUtf8 } from 'node:buffer';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { clearInterval, monotonicMs, setInterval, setTimeout, WaitEnd } from '../../foundation/common/async/index.js';
import { type HttpAnswer, onClose } from '../../foundation/common/http/index.js';
import { JOB_STREAM_TYPE } from '../../foundation/core/index.js';
import type { QueueResponse, QueueServer, RequestContext } from '../../jobs/queues/protocol/index.js';
import type { ProtocolCode } from '../job-queues/index.js';

const CHECK_MS = 1_000;
/** A client ends its stream much earlier. This makes every client pass the guards again. */
const MAX_LIFETIME_MS = 60_000;
/** How long a client has to read the end of the response, and to close the connection. */
const CLOSE_GRACE_MS = 1_000;
/** The connection is not used again, so that a shutdown need not wait for it. */
const HEADERS = { 'content-type': JOB_STREAM_TYPE, 'cache-control': 'no-store, no-transform', connection: 'close' };
const NOT_RUN: QueueResponse = { status: 503, body: '' };

export interface CallStreamOptions {
  readonly store: ProtocolCode;
  readonly server: QueueServer;
  readonly run: (body: Buffer, context: Pick<RequestContext, 'signal' | 'memory'>) => Promise<HttpAnswer>;
  /** Whether the token still stands for the same client. */
  readonly isAuthorized: () => boolean;
  readonly onClose: () => void;
}

/** The broker's side of a stream of calls. */
export class CallStream {
  readonly #inFlight = new Set<WaitEnd>();
  readonly #ended = new WaitEnd();
  #takesRequests = true;
  /** Set when the broker ends the stream. One that its client has ended may take its time to send a large response. */
  #isClosing = false;

  constructor(
    private readonly request: IncomingMessage,
    private readonly response: ServerResponse,
    private readonly options: CallStreamOptions,
  ) {
    const { store, server } = options;
    const { socket } = request;
    const endsAtMs = monotonicMs() + MAX_LIFETIME_MS;
    const timer = setInterval(() => {
      // An application may close its server without Nest's hooks.
      const isListening = socket.server?.listening !== false;
      if (!isListening || monotonicMs() > endsAtMs || !options.isAuthorized()) this.close();
    }, CHECK_MS);
    timer.unref();
    const finish = (): void => {
      this.#ended.end();
      clearInterval(timer);
      unwatch();
      options.onClose();
    };
    const unwatch = onClose(socket, finish);
    response.once('close', finish);
    request.once('end', () => ((this.#takesRequests = false), this.#endIfIdle()));
    response.writeHead(200, HEADERS);
    const handler = {
      handle: (body: string | Buffer, context: RequestContext) => this.#handle(body as Buffer, context),
      refusalOf: (length: number): QueueResponse | undefined => {
        const refusal = server.refusalOf(length);
        return refusal && this.#framed(refusal);
      },
      // The client goes on with another stream, so its workers stay listed.
      onGone: (): void => undefined,
    };
    store.serveFrames({ input: request, output: response, server: () => handler, end: this.#ended, greeting: '' });
  }

  /** Ends the long polls, and then the stream, once the calls in flight have their responses. */
  close(): void {
    [this.#takesRequests, this.#isClosing] = [false, true];
    for (const end of this.#inFlight) end.end();
    this.#endIfIdle();
  }

  async #handle(body: Buffer, { signal: gone, memory }: RequestContext): Promise<QueueResponse> {
    if (!this.options.isAuthorized()) this.close();
    // The client sends it again as an ordinary request, whose response says what is wrong.
    if (!this.#takesRequests || !isUtf8(body)) return NOT_RUN;
    const signal = new WaitEnd();
    gone.addEventListener('abort', () => signal.end());
    this.#inFlight.add(signal);
    try {
      return this.#framed(await this.options.run(body, { signal, memory }));
    } finally {
      this.#inFlight.delete(signal);
      this.#endIfIdle();
    }
  }

  #framed({ status, headers, body }: HttpAnswer): QueueResponse {
    const retryAfter = headers?.['retry-after'] as string | undefined;
    return { status, body: this.options.store.answerText({ status, retryAfter, body }) };
  }

  #endIfIdle(): void {
    if (this.#takesRequests || this.#inFlight.size > 0) return;
    // The last response is written first.
    setTimeout(() => {
      if (this.#isClosing) setTimeout(() => this.request.socket.destroy(), CLOSE_GRACE_MS).unref();
      if (this.#ended.aborted) return;
      this.#ended.end();
      this.response.end();
    }, 0);
  }
}
