import { KafkaRequestError, KafkaRequestFailure } from './kafka-request.error.js';

/** Fields that library, TLS and socket errors can have at any nesting level. */
interface ErrorNode {
  readonly code?: unknown;
  /** Kafka's error code. */
  readonly apiCode?: unknown;
  /** Set in this package's own errors. */
  readonly failure?: unknown;
  readonly cause?: unknown;
  readonly errors?: unknown;
}

/** UNSUPPORTED_SASL_MECHANISM, ILLEGAL_SASL_STATE, SASL_AUTHENTICATION_FAILED. */
const AUTHENTICATION_ERROR_CODES: ReadonlySet<unknown> = new Set([33, 34, 58]);

/** Node.js and OpenSSL codes for an untrusted certificate or a failed handshake. */
const TLS_CODE = new RegExp(
  '^(ERR_TLS_|ERR_SSL_|ERR_OSSL_|CERT_|CRL_|EPROTO$|DEPTH_ZERO_SELF_SIGNED_CERT$|SELF_SIGNED_CERT|UNABLE_TO_|' +
    'HOSTNAME_MISMATCH$|INVALID_CA$|PATH_LENGTH_EXCEEDED$|INVALID_PURPOSE$)',
);

/**
 * Classifies a connection failure. The library nests authentication and TLS errors inside a retryable network error, so
 * every level is inspected. It also reports a connection lost during authentication as an authentication error, which
 * is not treated as one here.
 */
export function connectFailure(error: unknown, address: string): KafkaRequestError {
  const nodes = [...levelsOf(error)];
  const prefix = `cannot connect to ${address}`;
  if (nodes.some(({ apiCode }) => AUTHENTICATION_ERROR_CODES.has(apiCode)) || nodes.some(isAuthenticationItself))
    return new KafkaRequestError(
      `${prefix}: the broker rejected the credentials or SASL mechanism; check the credentials and security profile`,
      KafkaRequestFailure.AUTHENTICATION_FAILED,
      false,
      undefined,
      { cause: error },
    );
  if (nodes.some(({ code }) => typeof code === 'string' && TLS_CODE.test(code)))
    return new KafkaRequestError(
      `${prefix}: TLS failed; check the certificates, their host names, their validity periods and the CA`,
      KafkaRequestFailure.TLS_FAILED,
      false,
      undefined,
      { cause: error },
    );
  return new KafkaRequestError(prefix, KafkaRequestFailure.UNREACHABLE, false, undefined, { cause: error });
}

/** Classifies the failure of a request that was already written. */
export function requestFailure(error: unknown, address: string): KafkaRequestError {
  const nodes = [...levelsOf(error)];
  const brokerError = nodes.find(({ apiCode }) => typeof apiCode === 'number');
  if (brokerError !== undefined)
    return new KafkaRequestError(
      `${address} returned Kafka error ${String(brokerError.apiCode)}`,
      KafkaRequestFailure.BROKER_ERROR,
      true,
      brokerError.apiCode as number,
      { cause: error },
    );
  if (nodes.some(({ code }) => code === 'PLT_KFK_NETWORK'))
    return new KafkaRequestError(
      `the connection to ${address} was lost`,
      KafkaRequestFailure.CONNECTION_LOST,
      true,
      undefined,
      {
        cause: error,
      },
    );
  return new KafkaRequestError(
    `cannot parse the response from ${address}`,
    KafkaRequestFailure.INVALID_ANSWER,
    true,
    undefined,
    {
      cause: error,
    },
  );
}

/**
 * An invalid SASL response, such as a wrong signature or nonce. An error that has a cause is classified by that cause.
 */
function isAuthenticationItself({ code, failure, cause }: ErrorNode): boolean {
  return (
    failure === KafkaRequestFailure.AUTHENTICATION_FAILED || (code === 'PLT_KFK_AUTHENTICATION' && cause === undefined)
  );
}

/** Yields the error, its causes and all aggregated errors, recursively. */
function* levelsOf(error: unknown, seen = new Set<unknown>()): Generator<ErrorNode> {
  if (typeof error !== 'object' || error === null || seen.has(error)) return;
  seen.add(error);
  const node: ErrorNode = error;
  yield node;
  yield* levelsOf(node.cause, seen);
  if (Array.isArray(node.errors)) for (const one of node.errors) yield* levelsOf(one, seen);
}
