import type { Type } from '@nestjs/common';
import type { ValidationError } from 'class-validator';
import { dtoLibraries } from './dto-libraries.js';
import { isStandardSchema, type StandardIssue, type StandardResult } from './standard-schema.js';
import type { ContentSchema } from './typed-topic.js';

/** What a listener receives, or why the content is invalid. */
export type CheckedContent =
  | { readonly value: unknown; readonly problem?: undefined }
  | { readonly problem: string; readonly options?: ErrorOptions };

/** A long array can have an issue for each element. */
const MAX_ISSUES = 20;

/**
 * Validates parsed JSON. The result is a promise only if the schema is asynchronous, as a class always is.
 * @param whitelist strips the fields that a class does not declare
 * @throws whatever a validator throws
 */
export function checkContent(
  schema: ContentSchema,
  content: unknown,
  whitelist: boolean = false,
): CheckedContent | Promise<CheckedContent> {
  if (!isStandardSchema(schema)) return instanceOf(schema, content, whitelist);
  const result = schema['~standard'].validate(content);
  // Not `instanceof`, because the promise may come from another realm, as under Jest.
  return 'then' in result ? Promise.resolve(result).then(checkedOf) : checkedOf(result);
}

function checkedOf(result: StandardResult<unknown>): CheckedContent {
  if (result.issues === undefined) return { value: result.value };
  const problems = Array.from(result.issues.slice(0, MAX_ISSUES), problemOf);
  if (result.issues.length > MAX_ISSUES) problems.push(`and ${result.issues.length - MAX_ISSUES} more`);
  return { problem: problems.join('; ') };
}

function problemOf({ message, path = [] }: StandardIssue): string {
  const keys = Array.from(path, (step) => String(typeof step === 'object' ? step.key : step));
  return keys.length === 0 ? message : `${keys.join('.')}: ${message}`;
}

async function instanceOf(dto: Type<object>, content: unknown, whitelist: boolean): Promise<CheckedContent> {
  if (typeof content !== 'object' || content === null || Array.isArray(content))
    return { problem: 'must be an object' };
  const { toInstance, validate } = await dtoLibraries();
  let instance: object;
  try {
    instance = toInstance(dto, content);
  } catch (error) {
    return { problem: `cannot be read as ${dto.name}`, options: { cause: error } };
  }
  // As in Nest's ValidationPipe, a class without constraints accepts anything.
  const errors = await validate(instance, { whitelist, forbidUnknownValues: false });
  if (errors.length === 0) return { value: instance };
  return { problem: errors.flatMap((error) => problemsOf(error, '')).join('; ') };
}

/** Formats errors as `address.street: street must be a string`, without the values or the object. */
function problemsOf({ property, constraints = {}, children = [] }: ValidationError, above: string): string[] {
  const path = `${above}${property}`;
  return [
    ...Object.values(constraints).map((problem) => `${path}: ${problem}`),
    ...children.flatMap((child) => problemsOf(child, `${path}.`)),
  ];
}
