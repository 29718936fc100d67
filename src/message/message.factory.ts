import { types } from 'node:util';
import { describeLoss } from './lossy-content.js';
import { LossyContentWarnings } from './lossy-content.warnings.js';
import { Message } from './message.js';
import { PublishRefusedError } from './publish-refused.error.js';
import { readPublish } from './publish.reader.js';
import { type TimingField, timingProblem } from './timing-rules.js';

/** A message to publish in-process. The rules of an HTTP publish apply. */
export interface MessageDraft {
  readonly topic: string;
  /** Any JSON value except null. It is serialized immediately, so later changes have no effect. */
  readonly content: unknown;
  readonly id?: string | undefined;
  readonly key?: string | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** Delays the message until this time: a date, epoch milliseconds or RFC 3339. Pass it to `DelayService.hold`. */
  readonly deliverAt?: Date | number | string | undefined;
  /** Like `deliverAt`, counted from when the broker receives the message. */
  readonly delayMs?: number | undefined;
  /** The message expires this long after it is due. */
  readonly ttlMs?: number | undefined;
  /** What to do with content that JSON cannot represent, such as a `Set`. Default: warn once per topic. */
  readonly lossyContent?: 'warn' | 'refuse' | undefined;
}

/** A process warning, because this folder must not load Nest: the CLI imports it. */
const warnings = new LossyContentWarnings(
  { warn: (text: string) => process.emitWarning(text, 'MmmqWarning') },
  "To reject such messages, pass lossyContent: 'refuse' to messageOf",
);

/**
 * Serializes a draft with `JSON.stringify` and validates it exactly like an HTTP publish.
 * @throws {PublishRefusedError} status 400, with the offending field and the violated rule
 */
export function messageOf(draft: MessageDraft): Message {
  const { topic, content, id, key, headers, delayMs, ttlMs, lossyContent } = draft;
  const deliverAt = types.isDate(draft.deliverAt) ? draft.deliverAt.getTime() : draft.deliverAt;
  // JSON turns NaN and Infinity into null, which would mean no delay.
  checkTiming('deliverAt', deliverAt);
  checkTiming('delayMs', delayMs);
  checkTiming('ttlMs', ttlMs);
  let json: string;
  try {
    json = JSON.stringify({ topic, id, key, headers, deliverAt, delayMs, ttlMs, content });
  } catch (error) {
    throw new PublishRefusedError(400, 'content', `the content cannot be serialized as JSON: ${String(error)}`, {
      cause: error,
    });
  }
  const message = readPublish(Buffer.from(json), {});
  if (lossyContent === 'refuse') {
    const reason = describeLoss(content);
    if (reason !== undefined) throw new PublishRefusedError(400, 'content', reason);
  } else warnings.check(topic, content);
  return message;
}

function checkTiming(field: TimingField, value: unknown): void {
  const rule = value === undefined || value === null ? undefined : timingProblem(field, value);
  if (rule !== undefined) throw new PublishRefusedError(400, field, rule);
}
