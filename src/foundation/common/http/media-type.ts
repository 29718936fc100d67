import { MIMEType } from 'node:util';
import type { Rejection } from './http-response.js';
import type { RequestHead } from './platform.js';

const TOKEN = "[!#$%&'*+.^_`|~0-9A-Za-z-]+";
const PARAMETER = `(${TOKEN})=(?:${TOKEN}|"(?:[^"\\\\]|\\\\.)*")`;
/**
 * A media type with parameters per RFC 9110 (8.3.1, 5.6.6). The parser that runs afterwards is lenient. The pattern is
 * unambiguous, so matching a hostile header takes linear time.
 */
const MEDIA_TYPE = new RegExp(`^${TOKEN}/${TOKEN}(?:[ \\t]*;(?:[ \\t]*${PARAMETER})?)*[ \\t]*$`);
const PARAMETERS = new RegExp(`;[ \\t]*${PARAMETER}`, 'g');

/**
 * Returns a 415 rejection unless the body is unencoded UTF-8 of one of these types.
 * @param types lower-case media types, such as `application/json`
 */
export function mediaTypeRejectionOf(request: RequestHead, types: readonly string[]): Rejection | undefined {
  return contentTypeRejectionOf(request, types) ?? encodingRejectionOf(request);
}

/** Returns a 415 rejection if the body is compressed or otherwise encoded. */
export function encodingRejectionOf(request: RequestHead): Rejection | undefined {
  const codings = request.headers['content-encoding']?.split(',').map((coding) => coding.trim().toLowerCase());
  if (codings?.some((coding) => coding !== 'identity'))
    return unsupported('content-encoding', 'content encodings are not supported; send the body unencoded');
  const transferCoding = request.headers['transfer-encoding'];
  if (transferCoding !== undefined && transferCoding.toLowerCase() !== 'chunked') {
    return unsupported(
      'transfer-encoding',
      'the transfer encoding is not supported; send the body chunked or with Content-Length',
    );
  }
  return undefined;
}

function contentTypeRejectionOf({ headers, rawHeaders }: RequestHead, types: readonly string[]): Rejection | undefined {
  const type = headers['content-type'];
  const expected = (): string => types.join(' or ');
  if (type === undefined) return unsupported('content-type', `the content type is missing; send ${expected()}`);
  if (isRepeated('content-type', rawHeaders))
    return unsupported('content-type', `the header appears more than once; send ${expected()} once`);
  // Fast path: the usual form needs no parsing.
  if (types.includes(type)) return undefined;
  if (!MEDIA_TYPE.test(type)) return unsupported('content-type', `the header is malformed; send ${expected()}`);
  const media = new MIMEType(type);
  if (!types.includes(media.essence)) return unsupported('content-type', `the content type must be ${expected()}`);
  const repeated = repeatedParameterOf(type);
  if (repeated !== undefined) return unsupported('content-type', `the parameter ${repeated} appears more than once`);
  const charset = media.params.get('charset');
  if (charset === null || /^utf-?8$/i.test(charset)) return undefined;
  return unsupported('content-type', 'the charset must be utf-8');
}

/**
 * Node.js exposes only the first value of a single-value header, so this checks the raw headers.
 * @param rawHeaders alternating names and values
 */
function isRepeated(name: string, rawHeaders: readonly string[]): boolean {
  let count = 0;
  for (let index = 0; index < rawHeaders.length; index += 2) {
    const rawName = rawHeaders[index] as string;
    if (rawName.length === name.length && rawName.toLowerCase() === name) count += 1;
  }
  return count > 1;
}

/** The media type of an accepted body. */
export function mediaTypeOf({ headers }: RequestHead): string {
  const [type = ''] = (headers['content-type'] ?? '').split(';', 1);
  return type.trim().toLowerCase();
}

/** A repeated parameter is ambiguous: a proxy may have used a different value. */
function repeatedParameterOf(mediaType: string): string | undefined {
  const names = new Set<string>();
  for (const [, name = ''] of mediaType.matchAll(PARAMETERS)) {
    const lowerCase = name.toLowerCase();
    if (names.has(lowerCase)) return lowerCase;
    names.add(lowerCase);
  }
  return undefined;
}

function unsupported(field: string, reason: string): Rejection {
  return { status: 415, field, reason };
}
