import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { readFixture } from './fixture.js';
import { digestOf } from './migration-digests.mjs';

// A database never runs a migration twice. After an edit, old and new databases would differ at the same version.
describe('the migrations of release 980e7da0', () => {
  const digests = readFixture<Record<string, string>>('980e7da0/migrations.json');

  it.each(Object.entries(digests))('keep the SQL of %s; put a change in a new migration', async (path, digest) => {
    expect(digestOf(await import(join(import.meta.dirname, '../../src', `${path}.ts`)))).toBe(digest);
  });
});
