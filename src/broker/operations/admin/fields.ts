import { epochMsOf, OperationError } from '../../../core/index.js';

/** Validates one value of a request and converts it. `field` is its path, or empty for the whole body. */
export type Field<T> = (value: unknown, field: string) => T;

type Shape<T> = { readonly [K in keyof T]-?: Field<T[K]> };

export function invalid(field: string, rule: string): OperationError {
  return field === ''
    ? new OperationError(400, `the body ${rule}`)
    : new OperationError(400, `${field} ${rule}`, field);
}

/** Rejects unknown fields: a misspelled filter must not select everything. */
export function object<T>(shape: Shape<T>): Field<T> {
  return (value, field) => {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) throw invalid(field, 'must be an object');
    const pathOf = (name: string): string => (field === '' ? name : `${field}.${name}`);
    const known = Object.keys(shape);
    const unknown = Object.keys(value).find((name) => !known.includes(name));
    if (unknown !== undefined) {
      const expected = known.length === 0 ? 'none' : `one of ${known.join(', ')}`;
      throw invalid(pathOf(unknown.slice(0, 100)), `is unknown; expected ${expected}`);
    }
    const fields = Object.entries<Field<unknown>>(shape).map(([name, check]) => [
      name,
      check((value as Record<string, unknown>)[name], pathOf(name)),
    ]);
    return Object.fromEntries(fields.filter(([, each]) => each !== undefined)) as T;
  };
}

export function optional<T>(check: Field<T>): Field<T | undefined> {
  return (value, field) => (value === undefined ? undefined : check(value, field));
}

export function list<T>(check: Field<T>, maxLength: number): Field<readonly T[]> {
  return (value, field) => {
    if (!Array.isArray(value) || value.length === 0 || value.length > maxLength)
      throw invalid(field, `must be a list of 1 to ${maxLength} items`);
    return value.map((item, index) => check(item, `${field}[${index}]`));
  };
}

export function text(maxLength: number, minLength: number = 1): Field<string> {
  return (value, field) => {
    if (typeof value === 'string' && value.length >= minLength && value.length <= maxLength) return value;
    throw invalid(field, `must be a string of ${minLength} to ${maxLength} characters`);
  };
}

export function oneOf<const T>(...choices: readonly T[]): Field<T> {
  return (value, field) => {
    if (choices.includes(value as T)) return value as T;
    throw invalid(field, `must be ${choices.map((choice) => JSON.stringify(choice)).join(' or ')}`);
  };
}

export function integer(min: number, max: number = Number.MAX_SAFE_INTEGER): Field<number> {
  return (value, field) => {
    if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value;
    throw invalid(field, `must be an integer from ${min}${max < Number.MAX_SAFE_INTEGER ? ` to ${max}` : ''}`);
  };
}

/** For a URL, where a number arrives as digits. */
export function fromDigits(check: Field<number>): Field<number> {
  return (value, field) => check(typeof value === 'string' && /^\d+$/.test(value) ? Number(value) : value, field);
}

/** Epoch milliseconds, or RFC 3339 with an offset. */
export const time: Field<number> = (value, field) => {
  const ms = typeof value === 'string' ? epochMsOf(value) : value;
  if (typeof ms === 'number' && Number.isSafeInteger(ms) && ms >= 0) return ms;
  throw invalid(field, 'must be epoch milliseconds or an RFC 3339 time with an offset, such as 2030-01-31T09:00:00Z');
};
