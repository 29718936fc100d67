import { JsonScanError, JsonScanner, MAX_SCAN_DEPTH } from '../foundation/common/json/index.js';

/** Where a text stops being JSON. Lines and columns count from 1, as in an editor. */
export interface JsonMistake {
  readonly rule: string;
  readonly line: number;
  readonly column: number;
}

const LINE_BREAK = /\r\n?|\n/g;
const SURROGATE_PAIR = /[\u{10000}-\u{10ffff}]/gu;

/**
 * The errors of `JSON.parse` would not do: some have no line, and they may quote a secret from the input.
 * @param bytes valid UTF-8
 * @returns undefined if the bytes are exactly one JSON value
 */
export function jsonMistakeIn(bytes: Buffer): JsonMistake | undefined {
  try {
    const json = new JsonScanner(bytes, MAX_SCAN_DEPTH);
    json.skipValue();
    json.expectEnd();
    return undefined;
  } catch (error) {
    if (!(error instanceof JsonScanError)) throw error;
    return { rule: error.rule, ...positionAfter(bytes.toString('utf8', 0, error.position)) };
  }
}

export function mistakeText({ rule, line, column }: JsonMistake): string {
  return `${rule} at line ${line}, column ${column}`;
}

function positionAfter(text: string): Pick<JsonMistake, 'line' | 'column'> {
  let line = 1;
  let lineStart = 0;
  for (const lineBreak of text.matchAll(LINE_BREAK)) {
    line += 1;
    lineStart = lineBreak.index + lineBreak[0].length;
  }
  const characters = text.slice(lineStart).replace(SURROGATE_PAIR, ' ').length;
  return { line, column: characters + 1 };
}
