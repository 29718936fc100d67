/** A validation rule: its description and the check that enforces it. */
export interface SettingRule {
  readonly kind: 'integer' | 'decimal' | 'boolean' | 'text' | 'list' | 'map' | 'data';
  /** Completes "must be …". */
  readonly description: string;
  /** Returns the part of the rule that a value breaks, if any. */
  readonly problem: (value: unknown) => string | undefined;
  /** For a list: returns the problem with one item, if any. */
  readonly itemProblem?: (item: unknown) => string | undefined;
}

/** @param also describes a further condition that depends on other settings and is checked elsewhere */
export function integer(min: number, max: number, also: string = ''): SettingRule {
  const holds = (value: unknown): boolean => Number.isInteger(value) && isBetween(value, min, max);
  return simple('integer', `an integer from ${min} to ${max}${also}`, holds);
}

export function decimal(min: number, max: number): SettingRule {
  return simple('decimal', `a number from ${min} to ${max}`, (value) => isBetween(value, min, max));
}

/** @param problem returns the part of the rule that a string breaks, if any */
export function text(description: string, problem: (value: string) => string | undefined): SettingRule {
  const check = (value: unknown): string | undefined =>
    typeof value === 'string' ? problem(value) : `must be ${description}`;
  return { kind: 'text', description, problem: check };
}

export function boolean(): SettingRule {
  return simple('boolean', 'true or false', (value) => typeof value === 'boolean');
}

export function oneOf(...values: readonly string[]): SettingRule {
  const description = values.join(' or ');
  return text(description, (value) => (values.includes(value) ? undefined : `must be ${description}`));
}

/** A list of strings. */
export function textList(
  description: string,
  problem: (value: string) => string | undefined,
  minLength: number = 1,
): SettingRule {
  const itemProblem = (item: unknown): string | undefined =>
    typeof item === 'string' ? problem(item) : 'must be a string';
  const check = (value: unknown): string | undefined => {
    if (!Array.isArray(value) || value.length < minLength) return `must be ${description}`;
    return value.map(itemProblem).find((found) => found !== undefined);
  };
  return { kind: 'list', description, problem: check, itemProblem };
}

/** Names with values. The names keep their spelling in every source, and must differ in more than case. */
export function map(
  description: string,
  problem: (name: string, value: unknown) => string | undefined,
  minSize: number = 0,
): SettingRule {
  const check = (value: unknown): string | undefined => {
    const entries = typeof value === 'object' && value !== null && !Array.isArray(value) && Object.entries(value);
    if (entries === false || entries.length < minSize) return `must be ${description}`;
    if (new Set(entries.map(([name]) => name.toLowerCase())).size < entries.length)
      return 'must have names that differ in more than case';
    return entries.map(([name, item]) => problem(name, item)).find((found) => found !== undefined);
  };
  return { kind: 'map', description, problem: check };
}

/** A value of any type. */
export function data(description: string, problem: (value: unknown) => string | undefined): SettingRule {
  return { kind: 'data', description, problem };
}

function simple(kind: SettingRule['kind'], description: string, holds: (value: unknown) => boolean): SettingRule {
  return { kind, description, problem: (value) => (holds(value) ? undefined : `must be ${description}`) };
}

function isBetween(value: unknown, min: number, max: number): boolean {
  return typeof value === 'number' && value >= min && value <= max;
}
