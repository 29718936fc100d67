import type { IncomingMessage } from 'node:http';
import type { Readable } from 'node:stream';
import { MESSAGE_MAX_BYTES } from '../../../core/index.js';

/** The largest body is a published message. */
export const MAX_BODY_BYTES = MESSAGE_MAX_BYTES;

const bodies = new WeakMap<IncomingMessage, Promise<Buffer | undefined>>();

/**
 * Reads a request's body once, however often it is called. Never rejects.
 * @returns undefined if the body is too large or incomplete
 */
export function bodyOf(request: IncomingMessage, source: Readable = request): Promise<Buffer | undefined> {
  const body = bodies.get(request) ?? read(source);
  bodies.set(request, body);
  return body;
}

/** Drains a body that is too large, so that the client can still read the response. */
async function read(source: Readable): Promise<Buffer | undefined> {
  const chunks: Buffer[] = [];
  let length = 0;
  try {
    for await (const chunk of source as AsyncIterable<Buffer | string>) {
      length += Buffer.byteLength(chunk);
      if (length <= MAX_BODY_BYTES) chunks.push(typeof chunk === 'string' ? Buffer.from(chunk) : chunk);
    }
  } catch {
    return undefined;
  }
  return length <= MAX_BODY_BYTES ? Buffer.concat(chunks) : undefined;
}
