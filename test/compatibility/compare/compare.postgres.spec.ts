import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { nodeProcesses } from '../../support/node-process.js';
import { temporaryDirectories } from '../../support/temporary-directory.js';

const newDirectory = temporaryDirectories();
const run = nodeProcesses();

async function compare(commit: string, text: string, ...words: string[]) {
  const directory = await newDirectory();
  await writeFile(join(directory, 'program.ts'), text);
  const { DATABASE_URL } = process.env;
  const command = run(join(import.meta.dirname, 'main.mjs'), {
    cwd: process.cwd(),
    env: { INIT_CWD: directory, ...(DATABASE_URL && { DATABASE_URL }) },
    arguments: [commit, 'program.ts', ...words],
  });
  const { code } = await command.ended();
  return { code, lines: command.output.trimEnd().split('\n'), errors: command.errors };
}

it('runs a program outside the clone on each version, with an empty directory and database', async () => {
  const text = `
    import { mkdirSync } from 'node:fs';
    import { Injectable } from '@nestjs/common';
    import { DiskQueue } from 'mmmq/disk-queue';
    import pg from 'pg';
    @Injectable()
    class Shop { constructor(readonly queue: DiskQueue) {} }
    mkdirSync('data');
    const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
    await pool.query('CREATE TABLE orders ()').finally(() => pool.end());
    console.log(Reflect.getMetadata('design:paramtypes', Shop)[0].name, process.argv[2]);`;
  const each = ['DiskQueue word', '(ended with code 0)'];
  expect(await compare('9de22889', text, '--postgres', 'word')).toMatchObject({
    code: 0,
    lines: ['--- 9de22889', ...each, '--- working tree', ...each, '--- the results are the same'],
  });
});

it('fails if the output differs', async () => {
  const { code, lines } = await compare('f633f18a', "console.log('currentHandler' in (await import('mmmq')));");
  expect({ code, lines: lines.filter((line) => /^(true|false)|results/.test(line)) }).toEqual({
    code: 1,
    lines: ['false', 'true', '--- the results differ'],
  });
});

it('kills a program that hangs', async () => {
  const { lines } = await compare('9de22889', 'setInterval(() => undefined, 1000);', '--timeout', '0.2');
  expect(lines.filter((line) => line === '(still running after 0.2 s)')).toHaveLength(2);
});

it('names an unknown commit', async () => {
  expect(await compare('0.7', '')).toMatchObject({ code: 2, errors: expect.stringContaining('has no such commit') });
});
