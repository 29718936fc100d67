import { ErrorCode, errorMessage, InvalidValueError, MmmqError } from '../../../foundation/core/index.js';
import { type ConnectedClient, type EventId, type ClientLimits, type Refusal, RefusedError } from '../model/index.js';

/* The messages between `RemoteQueues` and `QueueServer`. See docs/internals/job-protocol.md. */

/** A new operation or optional field needs no new version. */
export const PROTOCOL_VERSION = 1;
export const MAX_CALLS = 1_000;
/** Shorter than the idle timeout of common proxies. */
export const MAX_WAIT_MS = 25_000;
/** A process repeats its list of clients this often. */
export const PRESENCE_MS = 10_000;
const MAX_DEPTH = 100;
/** Half of the longest possible string, which leaves room for escaping. */
const MAX_VALUE_LENGTH = 2 ** 28;
const SHOWN_MAX_LENGTH = 100;
const INVALID_VALUE_MAX_LENGTH = 1_000;

/** The protocol uses the statuses of HTTP over every transport. */
export const STATUS = {
  ok: 200,
  firstRedirect: 300,
  badRequest: 400,
  unauthorized: 401,
  forbidden: 403,
  tooLarge: 413,
  tooManyRequests: 429,
  firstServerError: 500,
  unavailable: 503,
} as const;

export type WireCall = readonly [seq: number, name: string, queue: string, args: readonly unknown[]];

export interface CallsRequest {
  readonly kind: 'calls';
  readonly client: string;
  readonly isWorker: boolean;
  /** Set if an earlier request with one of these calls got no response, and may still arrive. */
  readonly isRepeat?: boolean | undefined;
  readonly limits: Partial<ClientLimits>;
  /** Without `follows`, it begins with the oldest call that the client still waits for. */
  readonly calls: readonly WireCall[];
  /**
   * The first and the last call of the client's request in flight. No call runs unless that request has begun. An older
   * server would ignore this field, so it travels with the kind `more`, which that server rejects.
   */
  readonly follows?: readonly [first: number, last: number] | undefined;
}

export interface WaitRequest {
  readonly kind: 'wait';
  readonly queue: string;
  /** Set for a wait for events. */
  readonly after?: EventId | undefined;
  readonly timeoutMs: number;
}

export interface PresenceRequest {
  readonly kind: 'presence';
  readonly process: string;
  /** A list replaces those with a lower revision. */
  readonly revision: number;
  readonly clients: readonly ConnectedClient[];
}

export type WireRequest = CallsRequest | WaitRequest | PresenceRequest | { readonly kind: 'clients' };

export interface WireError {
  readonly code?: string | undefined;
  readonly message: string;
  readonly refusal?: readonly [refusal: Refusal, subject: string] | undefined;
  readonly invalid?: readonly [what: string, value: string, rule: string] | undefined;
}

export const DONE = 0;
export const FAILED = 1;
/** The client sends the call again. There is an error if the storage has failed. */
export const AGAIN = 2;
export type Outcome =
  | readonly [kind: typeof DONE, value?: unknown]
  | readonly [kind: typeof FAILED, error: WireError]
  | readonly [kind: typeof AGAIN, error?: WireError];

export interface WireResponse {
  readonly protocol: number;
  /** Changes when another process serves the queues. */
  readonly server: string;
  /** Whether the server takes the kind `more`. */
  readonly takesMore?: boolean;
  readonly outcomes?: readonly Outcome[];
  readonly clients?: readonly ConnectedClient[];
  /** Set with `status` if the request has failed as a whole. */
  readonly error?: WireError;
  readonly status?: number;
  /** The calls that are to blame for a 4xx. The others have not run. */
  readonly rejected?: readonly (readonly [index: number, error: WireError])[];
}

/** Every response of a `QueueServer` begins like this. */
export const RESPONSE_START = '{"protocol":';

/** A request that changes nothing, and the HTTP status for it. */
export class RequestError extends MmmqError {
  constructor(
    readonly status: number,
    message: string,
    readonly rejected?: WireResponse['rejected'],
    code: ErrorCode = status === STATUS.badRequest ? ErrorCode.INVALID_VALUE : ErrorCode.OPERATION_REJECTED,
  ) {
    super(code, message);
  }
}

export function forbidden(queue: string): RequestError {
  return new RequestError(
    STATUS.forbidden,
    `the token may not use the queue ${shown(queue)}; give it a scope queue:<pattern>`,
  );
}

/** A text of a client, for a message. */
export function shown(text: string): string {
  return JSON.stringify(text.length > SHOWN_MAX_LENGTH ? `${text.slice(0, SHOWN_MAX_LENGTH)}…` : text);
}

export function wireErrorOf(error: unknown): WireError {
  return {
    code: error instanceof MmmqError ? error.code : undefined,
    message: errorMessage(error),
    refusal: error instanceof RefusedError ? [error.refusal, error.subject] : undefined,
    invalid:
      error instanceof InvalidValueError
        ? [error.what, error.value.slice(0, INVALID_VALUE_MAX_LENGTH), error.rule]
        : undefined,
  };
}

export function errorFrom({ code, message, refusal, invalid }: WireError): Error {
  if (refusal !== undefined) return new RefusedError(...refusal);
  if (invalid !== undefined) return Object.assign(new InvalidValueError(...invalid), { message });
  return code === undefined ? new Error(message) : new MmmqError(code as ErrorCode, message);
}

/*
 * JSON has no `undefined` in an array, and no infinite numbers. Each becomes an object with the one field `$`. An
 * object that has this field itself is wrapped in another.
 */
const TAG = '$';

/** @throws {MmmqError} if the value is too deep or too large */
export function stringify(value: unknown): string {
  let length = 0;
  // Copies only what it changes.
  const tagged = (item: unknown, depth: number): unknown => {
    if (typeof item === 'string') {
      length += item.length;
      if (length <= MAX_VALUE_LENGTH) return item;
      throw new MmmqError(
        ErrorCode.QUEUE_LIMIT,
        `a call or its result has more than ${MAX_VALUE_LENGTH} characters; use smaller bulks or ranges`,
      );
    }
    if (typeof item === 'number') return Number.isFinite(item) ? item : { [TAG]: String(item) };
    if (typeof item !== 'object' || item === null) return item;
    assertDepth(depth);
    if (Array.isArray(item)) {
      let copy: unknown[] = item;
      for (let index = 0; index < item.length; index += 1) {
        const next = item[index] === undefined ? { [TAG]: 'undefined' } : tagged(item[index], depth + 1);
        if (next === item[index]) continue;
        if (copy === item) copy = item.slice();
        copy[index] = next;
      }
      return copy;
    }
    const object = item as Record<string, unknown>;
    if (typeof object.toJSON === 'function') return tagged(JSON.parse(JSON.stringify(object) ?? 'null'), depth + 1);
    let copy = object;
    for (const key of Object.keys(object)) {
      const next = tagged(object[key], depth + 1);
      if (next === object[key]) continue;
      if (copy === object) copy = { ...object };
      copy[key] = next;
    }
    return object[TAG] === undefined ? copy : { [TAG]: copy };
  };
  return JSON.stringify(tagged(value, 0));
}

/** @throws if the text is not JSON, or too deep */
export function parse(text: string): unknown {
  const value: unknown = JSON.parse(text);
  return text.includes(`"${TAG}"`) ? untagged(value, -ENVELOPE_DEPTH) : value;
}

/**
 * Calls and outcomes are encoded one by one, and then nested this deep in their message. Those levels do not count
 * against the limit on depth.
 */
const ENVELOPE_DEPTH = 2;

function untagged(item: unknown, depth: number): unknown {
  if (typeof item !== 'object' || item === null) return item;
  const inner = (item as Record<string, unknown>)[TAG];
  if (typeof inner === 'string') return inner === 'undefined' ? undefined : Number(inner);
  assertDepth(depth);
  const object = (typeof inner === 'object' && inner !== null ? inner : item) as Record<string, unknown>;
  for (const key of Object.keys(object)) object[key] = untagged(object[key], depth + 1);
  return object;
}

/** A deeper value could overflow the stack while its commit group is encoded. */
export function assertDepth(depth: number): void {
  if (depth > MAX_DEPTH)
    throw new InvalidValueError('options', undefined, `must not be circular, or have more than ${MAX_DEPTH} levels`);
}
