import type { DeliveryTarget } from './delivery-target.js';

/** One attempt to deliver a message or a batch to a consumer. */
export interface ConsumerRequest {
  readonly host: DeliveryTarget;
  /** Relative to the host: `/messages`, `/messages/batch`, or the path and query of an exact URL. */
  readonly path: string;
  /** Names are lower case. Values are printable ASCII. */
  readonly headers: Readonly<Record<string, string>>;
  /** The stored message, or a JSON array of stored messages, sent unchanged. */
  readonly body: Buffer;
  /** Timeout for the whole attempt, from connecting to the last byte of the response. */
  readonly timeoutMs: number;
  /** A larger response fails the attempt and is not read to the end. */
  readonly maxAnswerBytes: number;
  /** Whether a larger response counts as its status with an empty body, instead of failing the attempt. */
  readonly isBodyOptional?: boolean | undefined;
  /** Asks the client to report `hasCrashed`, if it can tell. */
  readonly detectsCrash?: boolean | undefined;
  /** Aborts the attempt at broker shutdown. */
  readonly signal: AbortSignal;
}

/** Why an attempt got no response. Code decides by this, and never by the words of `reason`. */
export type FailureCause =
  /** The broker has ended the attempt, sent nothing, or could not store a handler's copy of the event. */
  | { readonly kind: 'stopping' | 'blocked' | 'not-stored' }
  /** There was no connection, or the consumer closed it before its response was complete. */
  | { readonly kind: 'unreachable' | 'dropped' }
  | { readonly kind: 'timeout'; readonly timeoutMs: number }
  /** The consumer stopped waiting for a listener that had not returned. In a batch, it is the first message's. */
  | { readonly kind: 'abandoned' }
  | { readonly kind: 'other' };

/** The result of one attempt. A missing response is an expected result, so it is returned and never thrown. */
export type ConsumerReply =
  | {
      readonly kind: 'answer';
      readonly status: number;
      readonly body: Buffer;
      readonly retryAfter?: string | undefined;
      /** Set if a listener in the broker's process answered. No HTTP was involved, so `status` is not shown. */
      readonly isLocal?: true | undefined;
      /** The exact delay that such a listener asked for. */
      readonly deferMs?: number | undefined;
      /** The stack of the error that such a listener threw. */
      readonly stack?: string | undefined;
    }
  | {
      readonly kind: 'failure';
      readonly reason: string;
      /** mmmq's own clients always set it. An application's client may have a field `cause` of its own. */
      readonly failureCause?: FailureCause | undefined;
      /** What the listener threw after its timeout. Unlike `reason`, it is the consumer's own text. */
      readonly lateError?: string | undefined;
      /** The stack of that error, if the listener is in the broker's process. */
      readonly stack?: string | undefined;
      /** Set if the consumer took a request with `detectsCrash`, dropped it, and then refused connections. */
      readonly hasCrashed?: true | undefined;
      /** Set if this process is shutting down, and did not call its listener. That is no attempt. */
      readonly wasTurnedAway?: true | undefined;
    };

/**
 * Sends a dispatcher's requests to its consumer: `POST {host}{path}`.
 *
 * An implementation must enforce `timeoutMs` and `maxAnswerBytes`, follow no redirects, always release its socket and
 * never throw.
 */
export interface ConsumerClient {
  /** Whether this client can deliver to the target. If omitted, it delivers to all HTTP hosts and nothing else. */
  reaches?(host: DeliveryTarget): boolean;
  post(request: ConsumerRequest): Promise<ConsumerReply>;
  /** Closes idle connections. Attempts in flight are aborted through their own signal. */
  close(): Promise<void>;
}
