import { readdirSync } from 'node:fs';
import { expect, it } from '@jest/globals';
import { MIGRATION_NAMES, migrationsDirectory, NON_MIGRATION_FILE } from './migrations-directory.js';

it('MIGRATION_NAMES lists every migration file', () => {
  const files = readdirSync(migrationsDirectory()).filter((file) => !NON_MIGRATION_FILE.test(file));
  expect(MIGRATION_NAMES.map((name) => `${name}.ts`)).toEqual(files.sort());
});
