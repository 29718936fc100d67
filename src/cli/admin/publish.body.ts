import { type JsonMistake, jsonMistakeIn, mistakeText } from '../json-mistake.js';
import { CommandError } from './command.error.js';

export interface BodyOptions {
  readonly id?: string | undefined;
  readonly key?: string;
  readonly header?: readonly (readonly [string, string])[];
  readonly text?: boolean;
  readonly delay?: number;
  readonly deliverAt?: number;
  readonly ttl?: number;
}

export class NotJsonError extends CommandError {
  constructor(readonly mistake: JsonMistake) {
    super(
      `the content is not one JSON value: ${mistakeText(mistake)}; ` +
        'correct it, or use --text for a string or --ndjson for a value per line',
    );
  }
}

/**
 * Wraps content in a message without parsing it, so that its bytes stay as they are.
 * @throws {NotJsonError} unless the content is one JSON value; anything else could add fields to the message
 */
export function bodyOf(topic: string, content: Buffer, options: BodyOptions): Buffer {
  const { id, key, header, text, delay: delayMs, deliverAt, ttl: ttlMs } = options;
  const mistake = text === true ? undefined : jsonMistakeIn(content);
  if (mistake !== undefined) throw new NotJsonError(mistake);
  const fields = JSON.stringify({
    topic,
    id,
    key,
    headers: header && Object.fromEntries(header),
    delayMs,
    deliverAt,
    ttlMs,
  });
  const value = text === true ? Buffer.from(JSON.stringify(content.toString())) : content;
  return Buffer.concat([Buffer.from(`${fields.slice(0, -1)},"content":`), value, Buffer.from('}')]);
}

/** @throws {CommandError} if a message was meant to wait, but has an offset already */
export function assertDelayed(
  { delay, deliverAt }: BodyOptions,
  receipt: { readonly deliverAt?: number | undefined },
): void {
  if ((delay ?? deliverAt) === undefined || receipt.deliverAt !== undefined) return;
  throw new CommandError(
    'the broker ignored the delay and stored the input for immediate delivery; upgrade the broker',
  );
}
