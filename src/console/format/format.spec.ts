import { describe, expect, it } from '@jest/globals';
import * as fc from '../../../test/support/fast-check.js';
import { contentPreview, indentJson } from './json.js';
import { bytes, plural, rate } from './numbers.js';
import { duration, relative } from './time.js';
import { visible } from './visible.js';

const indented = (text: string): string =>
  indentJson(text)
    .map((token) => token.text)
    .join('');

describe('JSON in the console', () => {
  it('keeps numbers, escapes, repeated keys and the order of keys', () => {
    expect(indented('{"2":12345678901234567890, "1":[1.50,1e400,-0],"1":"\\u0041\\""}')).toBe(
      '{\n  "2": 12345678901234567890,\n  "1": [\n    1.50,\n    1e400,\n    -0\n  ],\n  "1": "\\u0041\\""\n}',
    );
  });

  it('is laid out like JSON.stringify', async () => {
    const property = fc.property(fc.jsonValue({ maxDepth: 5, stringUnit: 'binary' }), (value) => {
      expect(indented(JSON.stringify(value))).toBe(JSON.stringify(value, null, 2));
    });
    await fc.assert(property, { numRuns: 300 });
  });

  it.each([
    ['{"topic":"a","content":{"n":9007199254740993,"s":"},"},"key":"k"}', '{"n": 9007199254740993, "s": "},"}'],
    ['{"headers":{"content":"no"},"topic":"content","content":7}', '7'],
    [`{"content":"${'x'.repeat(100)}"}`, `"${'x'.repeat(39)}…`],
    ['not JSON', 'not JSON'],
  ])('previews the content of %s', (message, preview) => {
    expect(contentPreview(message, 40)).toBe(preview);
  });
});

describe('text in the console', () => {
  it('spells out control and direction characters, and nothing else', () => {
    expect(visible('\u001b[31m\u009b\u202egpj\u0000\té😀\n')).toBe('\\u001b[31m\\u009b\\u202egpj\\u0000\té😀\n');
  });

  it('has units', () => {
    expect([bytes(0), bytes(1536), bytes(2 ** 30)]).toEqual(['0 B', '1.5 KiB', '1 GiB']);
    expect([rate(0.25), rate(1234.5), plural(1, 'job'), plural(1200, 'job')]).toEqual([
      '0.3/s',
      '1,235/s',
      '1 job',
      '1,200 jobs',
    ]);
    expect([0, 999, 61_000, 3_600_000, 90_000_000].map(duration)).toEqual([
      '0 ms',
      '999 ms',
      '1 min 1 s',
      '1 h',
      '1 d 1 h',
    ]);
    expect([relative(0, 5000), relative(5000, 0), relative(0, 10)]).toEqual(['5 s ago', 'in 5 s', 'now']);
  });
});
