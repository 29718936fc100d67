import { InvalidValueError } from './mmmq.error.js';
import { TopicPattern } from './topic-pattern.js';

/** The scopes of the admin API. Each includes those before it. None allows publishing. */
export const ADMIN_SCOPES = ['read', 'operate', 'admin'] as const;
export type AdminScope = (typeof ADMIN_SCOPES)[number];

/** Followed by a topic pattern. */
export const PUBLISH_SCOPE_PREFIX = 'publish:';

/** Starts every token of `mmmq token create`, so that people and secret scanners recognize one. */
export const TOKEN_PREFIX = 'mmmq_';

/** @returns the rule that the scope breaks, if any */
export function scopeProblem(scope: string): string | undefined {
  if (!scope.startsWith(PUBLISH_SCOPE_PREFIX)) {
    if (ADMIN_SCOPES.some((known) => known === scope)) return undefined;
    return 'must be read, operate, admin or publish:<pattern>, such as publish:order.**';
  }
  try {
    TopicPattern.of(scope.slice(PUBLISH_SCOPE_PREFIX.length));
    return undefined;
  } catch (error) {
    if (error instanceof InvalidValueError) return error.rule;
    throw error;
  }
}

/** @returns the rule that the name of a token breaks, if any */
export function tokenNameProblem(name: string): string | undefined {
  if (/^[A-Za-z0-9][\w.@-]{0,99}$/.test(name)) return undefined;
  return 'must be up to 100 letters, digits, ".", "_", "@" and "-", starting with a letter or digit';
}
