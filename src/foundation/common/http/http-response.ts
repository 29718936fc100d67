import type { OutgoingHttpHeaders, ServerResponse } from 'node:http';
import type { Readable } from 'node:stream';
import { Acknowledgement } from '../../core/index.js';

/** An HTTP response. The body is serialized JSON. */
export interface HttpAnswer {
  readonly status: number;
  readonly body: string;
  readonly headers?: OutgoingHttpHeaders;
}

const RETRY_AFTER_SECONDS = '1';

/** Why a request is rejected. */
export interface Rejection {
  readonly status: number;
  /** The offending field or header, if any. */
  readonly field?: string | undefined;
  readonly reason: string;
}

/** Builds the response to a rejected request. A 429 includes Retry-After. */
export function rejectionResponse({ status, field, reason }: Rejection): HttpAnswer {
  const headers = status === 429 ? { 'retry-after': RETRY_AFTER_SECONDS } : {};
  return { status, body: JSON.stringify({ acknowledgement: Acknowledgement.NACK, field, reason }), headers };
}

/** Limits on draining a client that keeps sending after a rejection. The connection is closed at either limit. */
const DISCARD_MAX_BYTES = 16 * 1024 * 1024;
const DISCARD_MAX_MS = 5000;

/** Writes the whole response. Does nothing if one was already sent or the client disconnected. */
export function respond(response: ServerResponse, { status, body, headers }: HttpAnswer): void {
  if (!canRespond(response)) return;
  response.writeHead(status, headersOf(body, headers)).end(body);
}

/**
 * Responds to a request whose body was not fully read, and closes the connection because the start of the next request
 * is unknown. Closing while data arrives causes a TCP reset, which can destroy the response before the client reads it.
 * So the response is written immediately, and further data is discarded for a while before closing.
 */
export function respondWithoutReading(
  unread: Readable,
  response: ServerResponse,
  { status, body, headers }: HttpAnswer,
): void {
  if (!canRespond(response)) return;
  response.writeHead(status, { ...headersOf(body, headers), connection: 'close' });
  response.write(body);

  let discardedBytes = 0;
  const discard = (chunk: Buffer): void => {
    discardedBytes += chunk.length;
    if (discardedBytes > DISCARD_MAX_BYTES) finish();
  };
  const finish = (): void => {
    clearTimeout(timer);
    unread.off('data', discard).off('end', finish).off('close', finish);
    // On a closed connection, Node may finish pipelined responses out of order and crash on an assertion.
    if (!response.req.socket.destroyed) response.end();
  };
  const timer = setTimeout(finish, DISCARD_MAX_MS);
  unread.on('data', discard).on('end', finish).on('close', finish).resume();
}

function canRespond(response: ServerResponse): boolean {
  return !response.headersSent && !response.writableEnded && !response.destroyed;
}

export function headersOf(body: string, headers: OutgoingHttpHeaders | undefined): OutgoingHttpHeaders {
  return { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body), ...headers };
}
