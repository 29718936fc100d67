import type { MessageSearch } from '../../../admin-api/index.js';
import { readStored } from '../../../message/index.js';

/** Tells whether a stored message is one that a search looks for. */
export type MessageMatcher = (payload: Buffer | undefined) => boolean;

/** Set once the client has left, so that its search can stop. */
export type SearchSignal = Pick<AbortSignal, 'aborted'>;

const ESCAPES = /(?:\\u[\da-fA-F]{4}|\\["\\/bfnrt]){1,1000}/g;
const SPACE_AFTER_NAME = /":\s+/g;

/** @returns undefined if the search has no field */
export function matcherOf({ id, key, content }: MessageSearch): MessageMatcher | undefined {
  if ((id ?? key ?? content) === undefined) return undefined;
  const wanted = content === undefined ? undefined : comparable(content);
  return (payload) => {
    const stored = payload && readStored(payload);
    return (
      stored !== undefined &&
      (id === undefined || stored.id === id) &&
      (key === undefined || stored.key === key) &&
      (wanted === undefined || contains(stored.content?.toString() ?? '', wanted))
    );
  };
}

/** Some producers escape every character beyond ASCII, so the text may be there only once it is decoded. */
function contains(json: string, wanted: string): boolean {
  if (comparable(json).includes(wanted)) return true;
  if (!json.includes('\\')) return false;
  return comparable(json.replace(ESCAPES, (escapes) => JSON.parse(`"${escapes}"`) as string)).includes(wanted);
}

/** The console shows `"n": 1` for a stored `"n":1`, and an operator searches for what it shows. */
function comparable(text: string): string {
  return text.replace(SPACE_AFTER_NAME, '":').toLowerCase();
}
