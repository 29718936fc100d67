import { describe, expect, it, jest } from '@jest/globals';
import { bytesOf } from '../core/index.js';
import { messageOf } from './index.js';

describe('a message created in-process', () => {
  it('equals the message parsed from its JSON', () => {
    const message = messageOf({
      topic: 'order.created',
      content: { a: [1, undefined], b: undefined },
      id: 'i',
      key: 'k',
      headers: { h: 'v' },
    });
    expect(message).toMatchObject({ topic: 'order.created', id: 'i' });
    expect(message.content.toString()).toBe('{"a":[1,null]}');
    expect(bytesOf(message.stored(1767225600000)).toString()).toBe(
      '{"topic":"order.created","id":"i","key":"k","headers":{"h":"v"},' +
        '"content":{"a":[1,null]},"timestamp":1767225600000}',
    );
  });

  const circular: Record<string, unknown> = {};
  circular['self'] = circular;
  let deep: unknown = 1;
  for (let level = 0; level < 100_000; level++) deep = [deep];
  const endless = () => ({ toJSON: () => [endless()] });

  it('is rejected for 100,000 levels, whether or not the runtime can serialize them', () => {
    expect(() => messageOf({ topic: 't', content: deep })).toThrow(
      expect.objectContaining({
        status: 400,
        field: 'content',
        reason: expect.stringMatching(/512 levels|call stack/),
      }),
    );
  });

  it.each([
    ['missing content', { topic: 't', content: undefined }, 'content', 'is missing'],
    ['a function as content', { topic: 't', content: () => 1 }, 'content', 'is missing'],
    ['null as content', { topic: 't', content: null }, 'content', 'must not be null'],
    ['NaN as content, which JSON cannot represent', { topic: 't', content: Number.NaN }, 'content', 'must not be null'],
    ['circular content', { topic: 't', content: circular }, 'content', 'cannot be serialized as JSON'],
    ['a big integer', { topic: 't', content: 1n }, 'content', 'cannot be serialized as JSON'],
    ['content too deep to serialize', { topic: 't', content: endless() }, 'content', 'cannot be serialized as JSON'],
    ['a dead-letter topic', { topic: 'dlq.x', content: 1 }, 'topic', 'reserved for the broker'],
    ['an invalid id', { topic: 't', content: 1, id: '' }, 'id', 'an id must have'],
    [
      'a lone surrogate in the key',
      { topic: 't', content: 1, key: '\ud800' },
      'key',
      'must not contain lone surrogates',
    ],
    ['an invalid header', { topic: 't', content: 1, headers: { 'x a': '1' } }, 'headers', 'a header name must have'],
  ])('is rejected for %s, like an HTTP publish', (_case, draft, field, reason) => {
    expect(() => messageOf(draft)).toThrow(
      expect.objectContaining({
        name: 'PublishRefusedError',
        status: 400,
        field,
        reason: expect.stringContaining(reason),
      }),
    );
  });
});

describe('content that JSON cannot represent', () => {
  const content = { tags: new Set(['x']) };

  it('gets one warning per topic, with the path', () => {
    const warn = jest.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
    for (const topic of ['lossy.a', 'lossy.a', 'lossy.b']) messageOf({ topic, content });
    expect(warn.mock.calls.map(([text]) => text)).toEqual([
      expect.stringMatching(/topic lossy\.a .* content\.tags \(Set\)/),
      expect.stringMatching(/topic lossy\.b .* content\.tags \(Set\)/),
    ]);
    warn.mockRestore();
  });

  it('is rejected on request', () => {
    expect(() => messageOf({ topic: 'lossy.a', content, lossyContent: 'refuse' })).toThrow('content.tags (Set)');
  });
});
