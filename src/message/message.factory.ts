import { describeLoss } from './lossy-content.js';
import { LossyContentWarnings } from './lossy-content.warnings.js';
import { Message } from './message.js';
import { PublishRefusedError } from './publish-refused.error.js';
import { readPublish } from './publish.reader.js';

/** A message to publish in-process. The rules of an HTTP publish apply. */
export interface MessageDraft {
  readonly topic: string;
  /** Any JSON value except null. It is serialized immediately, so later changes have no effect. */
  readonly content: unknown;
  readonly id?: string | undefined;
  readonly key?: string | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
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
export function messageOf({ topic, content, id, key, headers, lossyContent }: MessageDraft): Message {
  let json: string;
  try {
    json = JSON.stringify({ topic, id, key, headers, content });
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
