import { readdirSync } from 'node:fs';
import { expect, it } from '@jest/globals';
import { NON_MIGRATION_FILE } from '../common/postgres/index.js';
import { MIGRATION_NAMES, migrationsDirectory } from './migrations-directory.js';

it('MIGRATION_NAMES lists every migration file', () => {
  const files = readdirSync(migrationsDirectory()).filter((file) => !NON_MIGRATION_FILE.test(file));
  expect(MIGRATION_NAMES.map((name) => `${name}.ts`)).toEqual(files.sort());
});
