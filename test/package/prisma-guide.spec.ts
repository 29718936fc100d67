import { execFile } from 'node:child_process';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from '@jest/globals';
import { GENERATOR_ENV } from '../library-versions/prisma-clients.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { compile, install, link, pack, REPOSITORY } from './installed-package.js';
import { TutorialPage } from './tutorial-page.js';

const page = new TutorialPage('docs/start/transactions.md', (text) => text.split('## With TypeORM')[0]!);
const newDirectory = temporaryDirectories();

it('the guide to transactions has every package and file of an application with Prisma', async () => {
  const app = await newDirectory();
  await writeFile(join(app, 'package.json'), JSON.stringify({ private: true, type: 'module' }));
  await install(await pack(app), app);
  await link(app, '@nestjs/bullmq');
  const { devDependencies, peerDependencies } = JSON.parse(await readFile(join(REPOSITORY, 'package.json'), 'utf8'));
  for (const [, name, major] of page.text.matchAll(/ (\S+)@(\d+)/g)) {
    expect(devDependencies[name].split('.')[0]).toBe(major);
    if (!(name in peerDependencies)) await link(app, name);
  }
  await page.writeFiles(app);
  await cp(join(import.meta.dirname, 'prisma-guide.fixture.ts'), join(app, 'src/main.ts'));

  const server = await PostgresServer.start();
  try {
    const options = { cwd: app, env: { ...GENERATOR_ENV, DATABASE_URL: await server.createDatabase() } };
    const node = (...words: string[]) => promisify(execFile)(process.execPath, words, { ...options, timeout: 60_000 });
    const generated = await node('node_modules/prisma/build/index.js', 'generate');
    expect(generated.stdout + generated.stderr).toContain('prisma.config.mjs');
    expect(await compile(app)).toEqual([]);
    expect((await node('dist/main.js')).stdout).toBe('events 1\norders 1\njobs 1,2,3\n');
  } finally {
    await server.stop();
  }
}, 240_000);
