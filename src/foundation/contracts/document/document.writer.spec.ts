import { describe, expect, it } from '@jest/globals';
import { default as canonicalize } from 'canonicalize';
import * as fc from '../../../../test/support/fast-check.js';
import { DocumentError, DocumentLimit, FORBIDDEN_NAMES } from './document.limits.js';
import { readDocument } from './document.reader.js';
import { writeDocument } from './document.writer.js';

function rejection(value: unknown, maximum = 1_000_000): string {
  try {
    writeDocument(value, maximum);
  } catch (error) {
    if (error instanceof DocumentError) return `${error.pointer}: ${error.rule}`;
    throw error;
  }
  return 'written';
}

describe('writeDocument', () => {
  it('produces the same bytes for equal values, whatever their field order', () => {
    expect(writeDocument({ b: 1, a: { d: [], c: null } }, 100)).toBe('{"a":{"c":null,"d":[]},"b":1}');
    expect(writeDocument({ a: { c: null, d: [] }, b: 1.0, left: undefined }, 100)).toBe(
      '{"a":{"c":null,"d":[]},"b":1}',
    );
    // Sorted by UTF-16 units. Code point order would be the reverse.
    expect(writeDocument({ '\ufb33': 1, '\u{1f600}': 2 }, 100)).toBe('{"\u{1f600}":2,"\ufb33":1}');
    expect(writeDocument([-0, 1e21 / 1e21, 0.1 + 0.2, 'ü\u2028\n'], 100)).toBe(
      '[0,1,0.30000000000000004,"ü\u2028\\n"]',
    );
  });

  it('matches another RFC 8785 implementation and round-trips through the reader [C63]', async () => {
    await fc.assert(
      fc.property(fc.jsonValue({ maxDepth: 6, noUnicodeString: false }), (value) => {
        let text: string;
        try {
          text = writeDocument(value, 1_000_000);
        } catch (error) {
          // Skip numbers and names that documents must not contain.
          fc.pre(!(error instanceof DocumentError));
          throw error;
        }
        expect(text).toBe(canonicalize(value));
        expect(readDocument(Buffer.from(text), 1_000_000)).toEqual(JSON.parse(text));
      }),
      { numRuns: 300 },
    );
  });

  it('rejects a non-JSON value and points to it', () => {
    class Money {}
    for (const value of [undefined, () => 1, Symbol('s'), 1n])
      expect(rejection({ a: [value] })).toMatch(/^\/a\/0: must be a JSON value/);
    for (const value of [new Date(0), new Map(), new Money(), Buffer.from('x')])
      expect(rejection({ a: value })).toMatch(/^\/a: must be a plain object/);
    for (const value of [NaN, Infinity, -Infinity]) expect(rejection({ a: value })).toBe('/a: must be a finite number');
    for (const value of [2 ** 53, -(2 ** 53), 1e300])
      expect(rejection([value])).toMatch(/^\/0: must be a safe integer/);
    expect(rejection(['\ud800'])).toMatch(/^\/0: must have no lone surrogates/);
    expect(rejection({ '\udfff': 1 })).toMatch(/lone surrogates/);
    // A hole is not serialized as null.
    expect(rejection(Array(1))).toMatch(/^\/0: must be a JSON value/);
  });

  it('does not call toJSON', () => {
    expect(rejection({ toJSON: () => 'x' })).toMatch(/^\/toJSON: must be a JSON value/);
  });

  it('has the same limits as the reader and stops at a cycle', () => {
    const cycle: Record<string, unknown> = {};
    cycle['a'] = cycle;
    expect(rejection(cycle)).toMatch(/must have at most 32 levels/);
    expect(rejection(Array(DocumentLimit.ARRAY_ITEMS + 1).fill(0))).toMatch(/must have at most 10000 items/);
    expect(rejection(Object.fromEntries(Array.from({ length: 1001 }, (_, index) => [index, 0])))).toMatch(
      /must have at most 1000 fields/,
    );
    expect(rejection('x'.repeat(DocumentLimit.STRING_BYTES + 1))).toMatch(/must be at most 262144 bytes/);
    expect(rejection({ ['x'.repeat(257)]: 1 })).toMatch(/field names of at most 256 bytes/);
    for (const name of FORBIDDEN_NAMES)
      expect(rejection(JSON.parse(`{"a":{"${name}":1}}`))).toMatch(/^\/a: must have no field that could make a parser/);
  });

  it('counts UTF-8 bytes and stops early on an oversized value [C60]', () => {
    expect(rejection({ a: 'ü' }, 10)).toBe('written');
    expect(rejection({ a: 'ü' }, 9)).toBe(': must be at most 9 bytes of UTF-8');
    let written = 0;
    const items = Array.from({ length: 1000 }, () => ({
      get a() {
        written++;
        return 'x'.repeat(100);
      },
    }));
    expect(rejection(items, 1000)).toMatch(/must be at most 1000 bytes/);
    expect(written).toBeLessThan(12);
  });
});
