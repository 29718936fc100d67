import { describe, expect, it, jest } from '@jest/globals';
import { MemoryEngine } from '../../../../test/support/memory-engine.js';
import { messageAt, SEARCH_LIMITS, searchMessages } from './message-search.js';

const stored = (n: number) =>
  Buffer.from(JSON.stringify({ topic: 'a', id: `id${n}`, content: n, timestamp: 1000 + n }));
const offsetsOf = ({ items, next }) => [items.map(({ offset }) => offset), next];

function topicOf(payloads = Array.from({ length: 10 }, (_, n) => stored(n))) {
  const engine = new MemoryEngine();
  return { engine, log: engine.withTopic('a', payloads) };
}

describe('a message search', () => {
  it('starts at an offset or a time, and pages', async () => {
    const { log } = topicOf();
    expect(offsetsOf(await searchMessages(log, { from: 3, limit: 2 }))).toEqual([[3, 4], '5']);
    expect(offsetsOf(await searchMessages(log, { from: 3, cursor: '8' }))).toEqual([[8, 9], null]);
    expect(offsetsOf(await searchMessages(log, { since: 1009 }))).toEqual([[9], null]);
    expect(offsetsOf(await searchMessages(log, { from: 99 }))).toEqual([[], null]);
  });

  it('stops at its limits with a cursor, also without a match', async () => {
    const { log } = topicOf();
    const limits = { ...SEARCH_LIMITS, readBytes: 5 * stored(0).length };
    expect(offsetsOf(await searchMessages(log, { id: 'id7' }, undefined, limits))).toEqual([[], '5']);
    expect(offsetsOf(await searchMessages(log, { id: 'id7', cursor: '5' }, undefined, limits))).toEqual([[7], null]);
    expect(offsetsOf(await searchMessages(log, {}, undefined, { ...SEARCH_LIMITS, pageBytes: 1 }))).toEqual([[0], '1']);
  });

  it.each([
    ['KIM@example', [0]],
    ['"order": 7', [0, 1]],
    ['"order":70', [1]],
    ['김철수 😀', [1]],
    ['say "hi" to c:\\users', [2]],
    ['say \\"hi', [2]],
    ['a.*', []],
    ['topic', []],
  ])('finds %s in the content', async (content, offsets) => {
    const contents = [
      '{"order":7,"to":"Kim@Example.com"}',
      String.raw`{"order": 70, "to": "\uae40\ucca0\uc218 \ud83d\ude00"}`,
      String.raw`"say \"hi\" to C:\\users"`,
    ];
    const { log } = topicOf(contents.map((each) => Buffer.from(`{"topic":"a","content":${each}}`)));
    expect(offsetsOf(await searchMessages(log, { content }))).toEqual([offsets, null]);
  });

  it('lets other work run between reads, and stops when its client has left', async () => {
    const { log } = topicOf(Array.from({ length: 3000 }, (_, n) => stored(n)));
    const read = jest.spyOn(log, 'read');
    const client = new AbortController();
    setImmediate(() => client.abort());
    expect(offsetsOf(await searchMessages(log, { content: 'absent' }, client.signal))).toEqual([[], '1000']);
    expect(read).toHaveBeenCalledTimes(1);
  });

  it('continues at the first offset if retention overtakes its cursor', async () => {
    const { log } = topicOf();
    await log.trim(8);
    expect(offsetsOf(await searchMessages(log, { cursor: '2' }))).toEqual([[8, 9], null]);
  });

  it('shows corrupt entries and bytes that are not UTF-8', async () => {
    const { log } = topicOf([stored(0), Buffer.of(0xff, 0xfe)]);
    log.corrupt.add(0);
    expect(await messageAt(log, 0)).toMatchObject({ message: null, corruption: 'checksum mismatch' });
    expect(await messageAt(log, 1)).toMatchObject({ message: '//4=', encoding: 'base64' });
  });
});
