import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';

const ROOT = join(import.meta.dirname, '../..');
const EVIDENCE = import.meta.dirname;
/** `| a rule | \`the file\` | the name |` */
const ROW = /^\| (?<rule>.*) \| `(?<file>[^`]+\.spec\.ts)` \| (?<name>.+) \|$/;
const HEAD = /^\| (?:\w+ \| Spec \| Test|--- \| --- \| ---) \|$/;

interface Row {
  readonly rule: string;
  readonly file: string;
  readonly name: string;
}

const pages = (await readdir(EVIDENCE)).filter((name) => name.endsWith('.md'));

async function rowsOf(page: string): Promise<readonly (Row | string)[]> {
  const lines = (await readFile(join(EVIDENCE, page), 'utf8')).split('\n');
  return lines
    .filter((line) => line.startsWith('|') && !HEAD.test(line))
    .map((line) => (ROW.exec(line)?.groups as unknown as Row | undefined) ?? line);
}

/** Whether the spec has this string literal: a test title or a row of a test table. */
function names(source: string, name: string): boolean {
  return [`'`, `"`, '`'].some((quote) => source.includes(`${quote}${name}${quote}`));
}

describe('the evidence table', () => {
  it.each(pages)('%s names tests that exist in the given files', async (page) => {
    const rows = await rowsOf(page);
    expect(rows.length).toBeGreaterThan(30);
    const missing: unknown[] = [];
    for (const row of rows) {
      const source = typeof row === 'string' ? '' : await readFile(join(ROOT, row.file), 'utf8').catch(() => '');
      if (typeof row === 'string' || !names(source, row.name)) missing.push(row);
    }
    expect(missing).toEqual([]);
  });
});

describe('the security page', () => {
  it('names a spec that exists for every control', async () => {
    const rows = (await readFile(join(ROOT, 'docs/operations/security.md'), 'utf8')).match(/^\| (?!Threat).+/gm) ?? [];
    expect(rows.length).toBeGreaterThan(15);
    expect(rows.filter((row) => !existsSync(join(ROOT, /`([^`]+\.spec\.ts)` \|$/.exec(row)?.[1] ?? 'none')))).toEqual(
      [],
    );
  });
});
