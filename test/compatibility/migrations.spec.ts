import { join } from 'node:path';
import { beforeAll, describe, expect, it } from '@jest/globals';
import { JOB_ROW_RELEASES, readFixture } from './fixture.js';
import { digestsOf, migrationFiles } from './migration-digests.mjs';

const SOURCE = join(import.meta.dirname, '../../src');
const digests: string[] = [];

beforeAll(async () => {
  for (const path of migrationFiles(SOURCE)) digests.push(...digestsOf(await import(join(SOURCE, path))));
});

// A database never runs a migration twice. After an edit, old and new databases would differ at the same version.
describe.each(['980e7da0', ...JOB_ROW_RELEASES])('the migrations of release %s', (commit) => {
  const released = readFixture<Record<string, string>>(`${commit}/migrations.json`);

  // A file may move, so the path only says where the release had it.
  it.each(Object.entries(released))('keep the SQL of %s; put a change in a new migration', (_path, digest) => {
    expect(digests).toContain(digest);
  });
});
