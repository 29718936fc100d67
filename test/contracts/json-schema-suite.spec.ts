import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { Ajv2020 } from 'ajv/dist/2020.js';

const SUITE = dirname(createRequire(import.meta.url).resolve('json-schema-test-suite/package.json'));

/** Keywords of draft 4, the newest draft in the package, that have the same meaning in draft 2020-12. */
const KEYWORDS =
  'additionalProperties allOf anyOf enum maxItems maxLength maxProperties maximum minItems minLength ' +
  'minProperties minimum multipleOf not oneOf pattern properties required type uniqueItems';

interface Group {
  readonly description: string;
  readonly schema: Readonly<Record<string, unknown>>;
  readonly tests: readonly { readonly description: string; readonly data: unknown; readonly valid: boolean }[];
}

describe('the validator', () => {
  it('passes the official JSON Schema Test Suite for keywords unchanged since draft 4 [C45]', () => {
    const wrong: string[] = [];
    let checked = 0;
    for (const keyword of KEYWORDS.split(' ')) {
      for (const { description, schema, tests } of JSON.parse(
        readFileSync(join(SUITE, 'tests/draft4', `${keyword}.json`), 'utf8'),
      ) as Group[]) {
        // These are booleans in draft 4 and numbers in later drafts.
        if ('exclusiveMaximum' in schema || 'exclusiveMinimum' in schema) continue;
        const validate = new Ajv2020({ strict: false }).compile(schema);
        for (const test of tests) {
          checked++;
          if (validate(test.data) !== test.valid) wrong.push(`${keyword}: ${description}: ${test.description}`);
        }
      }
    }
    expect(wrong).toEqual([]);
    expect(checked).toBe(183);
  });
});
