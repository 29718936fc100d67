import { ApiError } from '../../api/client.js';
import { isJson } from '../../format/json.js';

export type PublishForm = Record<'topic' | 'content' | 'id' | 'key' | 'headers', string>;

/** The content goes into the body as it was typed. Parsing it would round big numbers. */
export function publishBody({ topic, content, id, key, headers }: PublishForm): string {
  if (!isJson(content)) throw new ApiError(400, 'The content is not valid JSON. Text needs double quotes.', 'content');
  const envelope = JSON.stringify({
    topic: topic.trim(),
    id: id || undefined,
    key: key || undefined,
    headers: headersOf(headers),
  });
  return `${envelope.slice(0, -1)},"content":${content.trim()}}`;
}

function headersOf(text: string): Record<string, string> | undefined {
  const headers = new Map<string, string>();
  for (const line of text.split('\n').filter((given) => given.trim() !== '')) {
    const colon = line.indexOf(':');
    const name = line.slice(0, colon).trim();
    if (colon < 1) throw new ApiError(400, `Write the header “${line}” as name: value.`, 'headers');
    if (headers.has(name)) throw new ApiError(400, `The header “${name}” is given twice.`, 'headers');
    headers.set(name, line.slice(colon + 1).trim());
  }
  return headers.size === 0 ? undefined : Object.fromEntries(headers);
}
