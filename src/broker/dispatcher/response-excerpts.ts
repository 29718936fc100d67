import { StringDecoder } from 'node:string_decoder';
import type { ConsumerResponse } from './verdict.js';

const MAX_BODY_BYTES = 512;
const MAX_REASON_BYTES = 256;

/** The start of a consumer's response, for operators. It may quote a message, so it must never be logged. */
export interface ResponseExcerpt {
  readonly status: number;
  readonly body: string;
  /** The reason of a NACK. */
  readonly reason: string | undefined;
}

/**
 * Makes the excerpts that waiting workers keep. A failing consumer usually gives thousands of topics the same response,
 * so equal consecutive excerpts are one object.
 */
export class ResponseExcerpts {
  private last: ResponseExcerpt | undefined;

  of({ status, body: bytes }: ConsumerResponse, nackReason?: string): ResponseExcerpt {
    const body = startOf(bytes, MAX_BODY_BYTES);
    const reason = nackReason ? startOf(Buffer.from(nackReason), MAX_REASON_BYTES) : undefined;
    if (this.last?.status !== status || this.last.body !== body || this.last.reason !== reason)
      this.last = { status, body, reason };
    return this.last;
  }
}

/** The decoder holds back an incomplete last character. The result is a copy, so it retains nothing else. */
function startOf(bytes: Buffer, maxBytes: number): string {
  return new StringDecoder('utf8').write(bytes.subarray(0, maxBytes));
}
