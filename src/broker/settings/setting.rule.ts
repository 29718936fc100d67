import { IsArray, IsBoolean, IsInt, IsNumber, IsString, Max, Min, ValidateBy } from 'class-validator';

/** A validation rule: its description and the class-validator decorators that enforce it. */
export interface SettingRule {
  readonly kind: 'integer' | 'decimal' | 'boolean' | 'text' | 'list' | 'map' | 'data';
  /** Completes "must be …". */
  readonly description: string;
  readonly decorators: readonly PropertyDecorator[];
  /** For a list: returns the problem with one item, if any. */
  readonly itemProblem?: (item: unknown) => string | undefined;
}

/** @param also describes a further condition that depends on other settings and is checked elsewhere */
export function integer(min: number, max: number, also: string = ''): SettingRule {
  const description = `an integer from ${min} to ${max}${also}`;
  const message = `must be ${description}`;
  return {
    kind: 'integer',
    description,
    decorators: [IsInt({ message }), Min(min, { message }), Max(max, { message })],
  };
}

export function decimal(min: number, max: number): SettingRule {
  const description = `a number from ${min} to ${max}`;
  const message = `must be ${description}`;
  const decorators = [IsNumber({}, { message }), Min(min, { message }), Max(max, { message })];
  return { kind: 'decimal', description, decorators };
}

/** @param problem returns the part of the rule that a string breaks, if any */
export function text(description: string, problem: (value: string) => string | undefined): SettingRule {
  const check = (value: unknown): string | undefined => (typeof value === 'string' ? problem(value) : undefined);
  return { kind: 'text', description, decorators: [IsString({ message: `must be ${description}` }), Has(check)] };
}

export function boolean(): SettingRule {
  return {
    kind: 'boolean',
    description: 'true or false',
    decorators: [IsBoolean({ message: 'must be true or false' })],
  };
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
  const message = `must be ${description}`;
  const itemProblem = (item: unknown): string | undefined =>
    typeof item === 'string' ? problem(item) : 'must be a string';
  const check = (value: unknown): string | undefined => {
    if (!Array.isArray(value)) return undefined;
    return value.length < minLength ? message : value.map(itemProblem).find((found) => found !== undefined);
  };
  return { kind: 'list', description, decorators: [IsArray({ message }), Has(check)], itemProblem };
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
  return { kind: 'map', description, decorators: [Has(check)] };
}

/** A value of any type. */
export function data(description: string, problem: (value: unknown) => string | undefined): SettingRule {
  return { kind: 'data', description, decorators: [Has(problem)] };
}

/** Creates a decorator from a check that returns its own error message. */
function Has(check: (value: unknown) => string | undefined): PropertyDecorator {
  return ValidateBy({
    name: 'setting',
    validator: {
      validate: (value: unknown) => check(value) === undefined,
      defaultMessage: (validation) => check(validation?.value) ?? '',
    },
  });
}
