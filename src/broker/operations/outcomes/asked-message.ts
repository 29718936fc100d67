import type { StoredMessage } from '../../../message/index.js';

const MAX_ERROR_LENGTH = 1000;

/** What the outcome of a message depends on. It has no content, so that a search can hold many. */
export interface AskedMessage extends Omit<StoredMessage, 'content'> {
  readonly offset: number;
  readonly isCorrupt?: boolean;
}

export function askedOf(offset: number, { content: _content, ...fields }: StoredMessage = {}): AskedMessage {
  return { ...fields, offset };
}

export function shortError(error: string): string {
  return error.length > MAX_ERROR_LENGTH ? `${error.slice(0, MAX_ERROR_LENGTH)}…` : error;
}
