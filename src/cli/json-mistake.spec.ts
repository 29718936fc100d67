import { describe, expect, it } from '@jest/globals';
import { jsonMistakeIn } from './json-mistake.js';

describe('jsonMistakeIn', () => {
  it.each([
    ['a comma after the last field', '{\n  "a": 1,\n}\n', 'expected a quoted field name', 3, 1],
    ['a comma after the last element', '[1, 2,]', 'expected a value', 1, 7],
    ['a missing comma, with CRLF', '{\r\n  "a": 1\r\n  "b": 2\r\n}', 'expected "," or "}"', 3, 3],
    ['a comment, with CR', '[\r\r// none\r]', 'expected a value', 3, 1],
    ['single quotes', "{'a': 1}", 'expected a quoted field name', 1, 2],
    ['a mistake after characters of several bytes', '["é😀",,]', 'expected a value', 1, 7],
    ['a line break in a string', '"a\nb"', 'unescaped control character in a string', 1, 3],
    ['a second value', '{}\n{}\n', 'expected end of input', 2, 1],
    ['a truncated file', '{\n"a": "b', 'unterminated string', 2, 8],
    ['an empty file', '', 'expected a value', 1, 1],
    ['too many levels', '['.repeat(2000), 'has more than 1024 levels of arrays and objects', 1, 1025],
  ])('locates %s', (_, text, rule, line, column) => {
    expect(jsonMistakeIn(Buffer.from(text))).toEqual({ rule, line, column });
  });

  it('accepts one value with white space around it', () => {
    expect(jsonMistakeIn(Buffer.from('\n{"a": [1]}\r\n'))).toBeUndefined();
  });
});
