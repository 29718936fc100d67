import { isAbandoned, isBrokersOwn } from './consumer-client/index.js';
import type { InvalidResponseVerdict, NackVerdict } from './verdict.js';

/**
 * Why a message becomes a dead letter under `maxAttempts`. Undefined if it may be sent again. Safe to log.
 * @param count the messages in the request; a failed batch may be the fault of any of them, so it shrinks first
 */
export function exhaustionOf(
  maxAttempts: number | undefined,
  attempts: number,
  verdict: NackVerdict | InvalidResponseVerdict,
  count: number = 1,
): string | undefined {
  if (maxAttempts === undefined || attempts < maxAttempts) return undefined;
  const limit = `max-attempts (${maxAttempts}) reached`;
  if (verdict.kind === 'nack') return `${limit}: NACK`;
  // An abandoned call is always that of a batch's first message.
  const isUnattributed = count > 1 && !isAbandoned(verdict.reason);
  return isUnattributed || isBrokersOwn(verdict.reason) ? undefined : `${limit}: ${verdict.reason}`;
}
