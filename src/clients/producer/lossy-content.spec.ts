import { describe, expect, it } from '@jest/globals';
import { recordingLogger } from '../../../test/support/disk-queue.js';
import { producers } from '../../../test/support/producers.js';
import { acknowledge, ScriptedTransport } from '../../../test/support/scripted-transport.js';
import { ProduceRefusedError, rawJson, type LossyContent } from './index.js';
import { findLossyValue } from '../../foundation/message/lossy-content.js';

const open = producers();

class Order {
  constructor(readonly lines: unknown) {}
  total(): void {}
}

describe('findLossyValue', () => {
  it.each<[string, unknown]>([
    ['Set', new Set(['x'])],
    ['Map', Object.assign(new Map([['a', 1]]), { name: 'own' })],
    ['WeakMap', new WeakMap()],
    ['RegExp', /a/],
    ['Error', Object.assign(new Error('lost'), { code: 'KEPT' })],
    ['Promise', Promise.resolve(1)],
    ['ArrayBuffer', new ArrayBuffer(1)],
    ['Uint8Array', new Uint8Array(1)],
    ['URLSearchParams', new URLSearchParams('a=1')],
    ['Array Iterator', [1].values()],
    ['Bag', { [Symbol.toStringTag]: 'Bag', [Symbol.iterator]: () => [1].values() }],
    ['NaN', Number.NaN],
    ['-Infinity', Number.NEGATIVE_INFINITY],
    ['Invalid Date', new Date('never')],
    ['function', () => 1],
    ['symbol', Symbol('a')],
    ['undefined', undefined],
  ])('finds %s and its path', (kind, value) => {
    expect(findLossyValue({ a: 1, 'b\n': new Order([0, value]) })).toEqual({ path: '["b\\n"].lines[1]', kind });
  });

  it.each<[string, unknown]>([
    ['JSON values', { a: [1, 'x', null, true, {}, []], constructor: 'data' }],
    ['an undefined property', { a: undefined }],
    ['a class instance', new Order([])],
    ['an object without a prototype', Object.create(null)],
    ['an inherited property', Object.create({ a: new Set() })],
    ['objects with toJSON', [new Date(0), Buffer.from('a'), Object.assign(new Set([1]), { toJSON: () => [1] })]],
    ['boxed primitives', [Object(1), Object('a'), Object(false)]],
  ])('accepts %s', (_, content) => {
    expect(findLossyValue(content)).toBeUndefined();
  });
});

describe('lossy content', () => {
  const content = { tags: new Set(['secret']) };

  it('is sent, with one warning per topic that names the path', async () => {
    const { logger, log } = recordingLogger();
    const transport = new ScriptedTransport(acknowledge());
    const producer = await open({ transport, logger });
    await producer.produce('a', { tags: [] });
    await producer.produce('a', content);
    await producer.produceBatch(['a', 'b'].map((topic) => ({ topic, content, key: 'k' })));
    expect(transport.contents.flat()).toEqual([{ tags: [] }, { tags: {} }, { tags: {} }, { tags: {} }]);
    expect(log).toEqual(
      ['a', 'b'].map((topic) => expect.stringMatching(`^warn: .*topic ${topic} .*content\\.tags \\(Set\\)`)),
    );
    expect(log.join()).not.toContain('secret');
  });

  it("is rejected every time with lossyContent 'refuse', and nothing is sent", async () => {
    const transport = new ScriptedTransport(acknowledge());
    const producer = await open({ transport, lossyContent: 'refuse' });
    const results = await producer.produceBatch(
      [content, content, rawJson('1')].map((c) => ({ topic: 'a', content: c })),
    );
    for (const { error } of results.slice(0, 2)) {
      expect(error).toBeInstanceOf(ProduceRefusedError);
      expect(error).toMatchObject({ status: 400, field: 'content', reason: expect.stringContaining('content.tags') });
    }
    expect(transport.contents).toEqual([[1]]);
  });

  it('has only the policies warn and refuse', async () => {
    await expect(open({ lossyContent: 'reject' as LossyContent })).rejects.toThrow("must be 'warn' or 'refuse'");
  });
});
