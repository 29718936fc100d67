import { existsSync, readdirSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { requirements, tagProblems } from './tags.mjs';

const ROOT = join(import.meta.dirname, '../..');

describe('the evidence tables', () => {
  it.each(['contracts.md', 'kafka.md', 'outbox.md'])('%s lists requirements', (name) => {
    expect(requirements().filter(({ page }) => page === name).length).toBeGreaterThan(30);
  });

  it('each have a row with a tag, so a table in another format is not overlooked', () => {
    const tagged = requirements().flatMap(({ page, tags }) => (tags.length > 0 ? [page] : []));
    expect(readdirSync(import.meta.dirname).filter((page) => page.endsWith('.md') && !tagged.includes(page))).toEqual(
      [],
    );
  });

  it('have the same tags as the test titles, and no two titles share one', () => {
    expect(tagProblems()).toEqual([]);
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
