import type { ConsumerReply, FailureCause } from '../../foundation/core/index.js';
import type { ProblemCause } from './problem-cause.js';

/*
 * Until 0.7.0, a failure had only words. The records of those versions lack a cause, and so do the replies of an
 * application's own client. Only this file searches such text, so its patterns never follow a new wording.
 */

const PATTERNS: readonly (readonly [RegExp, FailureCause])[] = [
  [/^broker is stopping$/, { kind: 'stopping' }],
  [/^the host is not in mmmq\.admin\.allowed-hosts$|^nothing was sent: |HOST_NOT_ALLOWED/, { kind: 'blocked' }],
  [/^the listener was abandoned after /, { kind: 'abandoned' }],
  [
    /\((?:ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|PROXY_STATUS_\d+)\)$|^TLS /,
    { kind: 'unreachable' },
  ],
];

export function causeOfReply(reply: Extract<ConsumerReply, { kind: 'failure' }>): FailureCause {
  return reply.failureCause ?? causeInReason(reply.reason);
}

/** For the text of a retry note, or of another node's report. */
export function causeInProblem(problem: string): ProblemCause {
  // This problem quotes the listener's reason, which must not be read as another cause.
  if (/^attempt [^:]+: deferred\b/.test(problem)) return 'deferred';
  const reason = /(?:no valid response from \S+|the listener did not finish) \((.*)\)/.exec(problem)?.[1];
  if (reason === 'the application is shutting down') return 'stopping';
  if (reason !== undefined) return causeInReason(reason).kind;
  return problem.includes('NACK') || problem.includes('the listener failed') ? 'nack' : 'internal';
}

function causeInReason(reason: string): FailureCause {
  const timeoutMs = /^(?:no response within|timed out after) (\d+) ms/.exec(reason)?.[1];
  if (timeoutMs !== undefined) return { kind: 'timeout', timeoutMs: Number(timeoutMs) };
  return PATTERNS.find(([pattern]) => pattern.test(reason))?.[1] ?? { kind: 'other' };
}
