import { isUtf8 } from 'node:buffer';
import type { Type } from '@nestjs/common';
import type { ValidationError } from 'class-validator';
import { parseJson } from '../common/json/index.js';
import { dtoLibraries } from './dto-libraries.js';
import type { MessageListenerOptions } from './message-listener.decorator.js';
import { Reject } from './reject.error.js';

/**
 * Converts the content to the form that the listener asks for.
 * @throws {Reject} if the bytes are not UTF-8 JSON, or DTO validation fails
 */
export async function readContent(
  bytes: Buffer,
  { dto, whitelist = false, raw = false }: MessageListenerOptions,
): Promise<unknown> {
  // A copy, because retries, dead letters and other listeners may use the same bytes.
  if (raw) return Buffer.from(bytes);
  const content = parsed(bytes);
  return dto === undefined ? content : await instanceOf(dto, content, whitelist);
}

function parsed(bytes: Buffer): unknown {
  const content = isUtf8(bytes) ? parseJson(bytes.toString()) : undefined;
  if (content === undefined) throw new Reject('content: must be UTF-8 JSON');
  return content;
}

async function instanceOf(dto: Type<object>, content: unknown, whitelist: boolean): Promise<object> {
  if (typeof content !== 'object' || content === null || Array.isArray(content))
    throw new Reject('content: must be an object');
  const { toInstance, validate } = await dtoLibraries();
  let instance: object;
  try {
    instance = toInstance(dto, content);
  } catch (error) {
    throw new Reject(`content: cannot be read as ${dto.name}`, { cause: error });
  }
  // As in Nest's ValidationPipe, a class without constraints accepts anything.
  const errors = await validate(instance, { whitelist, forbidUnknownValues: false });
  if (errors.length === 0) return instance;
  throw new Reject(`content: ${errors.flatMap((error) => problemsOf(error, '')).join('; ')}`);
}

/** Formats errors as `address.street: street must be a string`, without the values or the object. */
function problemsOf({ property, constraints = {}, children = [] }: ValidationError, above: string): string[] {
  const path = `${above}${property}`;
  return [
    ...Object.values(constraints).map((problem) => `${path}: ${problem}`),
    ...children.flatMap((child) => problemsOf(child, `${path}.`)),
  ];
}
