import { readFileSync, writeFileSync } from 'node:fs';
import { expect, it } from '@jest/globals';
import { openApiDocument } from './openapi.document.js';

const FILE = new URL('../../docs/reference/openapi.json', import.meta.url);

it('the OpenAPI document matches the types of the admin API', () => {
  const text = `${JSON.stringify(openApiDocument(), undefined, 2)}\n`;
  if (process.env['UPDATE_OPENAPI'] === '1') writeFileSync(FILE, text);
  expect(readFileSync(FILE, 'utf8')).toBe(text);
});
