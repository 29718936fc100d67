/* JSON is laid out token by token. Parsing and serializing it would round big numbers and reorder keys. */

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]:,]|[^\s{}[\]:,"]+/g;
/** Deeper levels are not indented further, which bounds the size of the result. */
const MAX_INDENT = 24;

export interface JsonToken {
  readonly kind: 'key' | 'string' | 'literal' | 'plain';
  readonly text: string;
}

const opens = (token: string | undefined): boolean => token === '{' || token === '[';
const closes = (token: string | undefined): boolean => token === '}' || token === ']';

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Changes only the white space between tokens. The text must be JSON. */
export function indentJson(text: string): JsonToken[] {
  const tokens = text.match(TOKEN) ?? [];
  let depth = 0;
  const newLine = (): string => `\n${'  '.repeat(Math.min(depth, MAX_INDENT))}`;
  const plain = (shown: string): JsonToken => ({ kind: 'plain', text: shown });
  return tokens.map((token, index) => {
    if (opens(token)) {
      depth += 1;
      return plain(closes(tokens[index + 1]) ? token : token + newLine());
    }
    if (closes(token)) {
      depth -= 1;
      return plain(opens(tokens[index - 1]) ? token : newLine() + token);
    }
    if (token === ',') return plain(token + newLine());
    if (token === ':') return plain(': ');
    if (!token.startsWith('"')) return { kind: 'literal', text: token };
    return { kind: tokens[index + 1] === ':' ? 'key' : 'string', text: token };
  });
}

/**
 * The start of a stored message's `content` on one line, or the start of the text if it has no such member.
 * @param member another one to show
 */
export function contentPreview(
  message: string,
  maxLength: number,
  member: { readonly name: string; readonly depth: number } = { name: 'content', depth: 1 },
): string {
  let depth = 0;
  let previous = '';
  let content: string | undefined;
  for (const [token] of message.matchAll(TOKEN)) {
    if (content === undefined) {
      if (depth === member.depth && token === ':' && previous === `"${member.name}"`) content = '';
    } else if (content.length > maxLength || (depth === member.depth && (token === ',' || token === '}'))) {
      break;
    } else {
      content += token === ',' || token === ':' ? `${token} ` : token;
    }
    depth += Number(opens(token)) - Number(closes(token));
    previous = token;
  }
  const whole = content ?? message;
  return whole.length > maxLength ? `${whole.slice(0, maxLength)}…` : whole;
}
