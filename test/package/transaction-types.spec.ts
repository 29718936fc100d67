import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { compile, install, link, pack } from './installed-package.js';

const newDirectory = temporaryDirectories();

it('checks the content of transactional calls, and accepts the types of the libraries', async () => {
  const app = await newDirectory();
  await writeFile(join(app, 'package.json'), JSON.stringify({ private: true, type: 'module' }));
  await install(await pack(app), app);
  for (const name of ['kysely', 'sequelize', 'typeorm']) await link(app, name);
  await cp(join(import.meta.dirname, 'transaction-types.fixture.ts'), join(app, 'src/main.ts'));
  expect(await compile(app)).toEqual([]);
});
