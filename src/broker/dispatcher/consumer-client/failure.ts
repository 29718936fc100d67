import type { ConsumerReply, FailureCause } from '../../../foundation/core/index.js';

/** The error code of a connection that was not made because no address of the host is allowed. */
export const HOST_NOT_ALLOWED = 'HOST_NOT_ALLOWED';

/** With the status appended, the error code of a tunnel that the proxy refused. */
export const PROXY_STATUS = 'PROXY_STATUS_';

export type FailedReply = Extract<ConsumerReply, { kind: 'failure' }> & { readonly failureCause: FailureCause };

const TRUNCATED = 'connection closed before the response was complete';
const OTHER: FailureCause = { kind: 'other' };

function failure(reason: string, cause: FailureCause = OTHER): FailedReply {
  return { kind: 'failure', reason, failureCause: cause };
}

/** Each failure of an attempt, with its cause and its words. `terms.ts` has a listener's words where those differ. */
export const DeliveryFailure = {
  stopping: failure('broker is stopping', { kind: 'stopping' }),
  hostNotAllowed: failure('the host is not in mmmq.admin.allowed-hosts', { kind: 'blocked' }),
  blocked: (rule: string): FailedReply => failure(`nothing was sent: ${rule}`, { kind: 'blocked' }),
  notStored: (error: string): FailedReply =>
    failure(`cannot store the event for the handler: ${error}`, { kind: 'not-stored' }),
  truncated: failure(TRUNCATED),
  callLost: failure('the consumer no longer has the call; it restarted, or a load balancer chose other replicas'),
  unexpectedUpgrade: failure('unexpected protocol upgrade'),
  responseLargerThan: (maxBytes: number): FailedReply => failure(`response larger than ${maxBytes} bytes`),
  noResponseWithin: (timeoutMs: number): FailedReply =>
    failure(`no response within ${timeoutMs} ms`, { kind: 'timeout', timeoutMs }),
  abandoned: (afterMs: number): FailedReply =>
    failure(`the listener was abandoned after ${afterMs} ms`, { kind: 'abandoned' }),
  other: (reason: string): FailedReply => failure(reason),
  /**
   * Describes an error by its code or name: `connection refused (ECONNREFUSED)`. Never uses its message, which may
   * quote the request or the response.
   */
  ofError(error: unknown): FailedReply {
    const code = codeOf(error);
    return code === undefined
      ? failure('the request failed')
      : failure(`${describeCode(code)} (${code})`, causeOfCode(code));
  },
} as const;

/** Whether the broker itself prevented or ended the attempt, which then says nothing about the message. */
export function isBrokersOwn({ kind }: FailureCause): boolean {
  return kind === 'stopping' || kind === 'blocked' || kind === 'not-stored';
}

/** Whether the attempt failed before the consumer saw the message, so that any other message would fail too. */
export function isUnreachable({ kind }: FailureCause): boolean {
  return kind === 'unreachable' || kind === 'stopping' || kind === 'blocked';
}

/** Descriptions by error code (Node.js, its HTTP parser, undici), or by error name if there is no code. */
const DESCRIPTIONS: ReadonlyMap<string, string> = new Map([
  [HOST_NOT_ALLOWED, 'no address of the host is in mmmq.admin.allowed-hosts'],
  ['ECONNREFUSED', 'connection refused'],
  ['ECONNRESET', 'connection reset'],
  ['EPIPE', 'connection reset'],
  ['ENOTFOUND', 'host name not found'],
  ['EAI_AGAIN', 'DNS lookup failed temporarily'],
  ['EHOSTUNREACH', 'host not reachable'],
  ['ENETUNREACH', 'network not reachable'],
  ['ETIMEDOUT', 'connection timed out'],
  ['HPE_HEADER_OVERFLOW', 'response headers too large'],
  ['UND_ERR_HEADERS_OVERFLOW', 'response headers too large'],
  ['HPE_INVALID_EOF_STATE', TRUNCATED],
  ['UND_ERR_RES_CONTENT_LENGTH_MISMATCH', TRUNCATED],
  ['UND_ERR_SOCKET', TRUNCATED],
  // undici's parser errors have a name but no code.
  ['HTTPParserError', 'response is not HTTP'],
]);

const CODE_OR_NAME = /^[A-Za-z][A-Za-z0-9_]{0,63}$/;
const TLS_CODE = /^(EPROTO$|ERR_SSL_|ERR_TLS_|UNABLE_TO_|HOSTNAME_MISMATCH$)|CERT/;

const NO_CONNECTION_CODE = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|PROXY_STATUS_\d+)$/;
const DROPPED_CODE = /^(ECONNRESET|EPIPE|UND_ERR_SOCKET|HPE_INVALID_EOF_STATE|UND_ERR_RES_CONTENT_LENGTH_MISMATCH)$/;

function causeOfCode(code: string): FailureCause {
  if (code === HOST_NOT_ALLOWED) return { kind: 'blocked' };
  if (NO_CONNECTION_CODE.test(code) || TLS_CODE.test(code)) return { kind: 'unreachable' };
  return DROPPED_CODE.test(code) ? { kind: 'dropped' } : OTHER;
}

function describeCode(code: string): string {
  const description = DESCRIPTIONS.get(code);
  if (description !== undefined) return description;
  if (code.startsWith(PROXY_STATUS)) return 'the proxy refused the connection';
  if (code.startsWith('HPE_')) return 'response is not HTTP';
  return TLS_CODE.test(code) ? 'TLS connection failed' : 'the request failed';
}

function codeOf(error: unknown): string | undefined {
  if (typeof error !== 'object' || error === null) return undefined;
  const { code, name } = error as { code?: unknown; name?: unknown };
  return [code, name].find((text): text is string => typeof text === 'string' && CODE_OR_NAME.test(text));
}
