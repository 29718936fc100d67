import { DEFAULT_PAGE_LIMIT, MAX_PAGE_LIMIT, type DeadLetterFilter, type PageQuery } from '../../../admin-api/index.js';
import { OperationError, topicProblem } from '../../../core/index.js';

/** @throws {OperationError} 400 unless the condition holds */
export function check(condition: boolean, field: string, rule: string): asserts condition {
  if (!condition) throw new OperationError(400, `${field} ${rule}`, field);
}

export function checkCount(value: unknown, field: string): asserts value is number {
  check(Number.isSafeInteger(value) && (value as number) >= 0, field, 'must be an integer of at least 0');
}

export function checkTopic(topic: unknown, field: string): asserts topic is string {
  check(typeof topic === 'string' && topicProblem(topic) === undefined, field, 'must be the name of a topic');
}

/** @param prefix precedes the field names in errors */
export function checkedFilter({ topic, reason, since }: DeadLetterFilter, prefix = ''): DeadLetterFilter {
  if (topic !== undefined) checkTopic(topic, `${prefix}topic`);
  check(reason === undefined || typeof reason === 'string', `${prefix}reason`, 'must be a string');
  if (since !== undefined) checkCount(since, `${prefix}since`);
  return { topic, reason, since };
}

/** For lists whose cursor is a number. */
export function checkedPage({ limit = DEFAULT_PAGE_LIMIT, cursor }: PageQuery): {
  readonly limit: number;
  readonly cursor: number | undefined;
} {
  const isLimit = Number.isInteger(limit) && limit >= 1 && limit <= MAX_PAGE_LIMIT;
  check(isLimit, 'limit', `must be an integer from 1 to ${MAX_PAGE_LIMIT}`);
  check(cursor === undefined || /^\d{1,15}$/.test(cursor), 'cursor', 'must be the "next" of the previous page');
  return { limit, cursor: cursor === undefined ? undefined : Number(cursor) };
}
