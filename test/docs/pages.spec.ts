import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { linksOf, proseOf } from '../support/markdown.js';

const ROOT = join(import.meta.dirname, '../..');
const MAX_COLUMNS = 120;
/** Generated files, data, and the released migration, which must not be edited. */
const SKIPPED = /^(\..*|node_modules|dist|reports|data|golden|fixtures|migrations)$/;

function filesBelow(directory: string): string[] {
  return readdirSync(join(ROOT, directory), { withFileTypes: true })
    .filter(({ name }) => !SKIPPED.test(name))
    .flatMap((entry) =>
      entry.isDirectory() ? filesBelow(posix.join(directory, entry.name)) : posix.join(directory, entry.name),
    );
}

const FILES = filesBelow('.');
const PAGES = FILES.filter((file) => file.endsWith('.md'));
const read = (file: string) => readFileSync(join(ROOT, file), 'utf8');

/** The anchors that GitHub gives the headings of a page. */
function anchorsOf(page: string): string[] {
  return [...proseOf(page).matchAll(/^#+ (.+)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}

function longLines(file: string, text: string): string[] {
  return text.split('\n').flatMap((line, index) => ([...line].length > MAX_COLUMNS ? `${file}:${index + 1}` : []));
}

describe('the documentation', () => {
  const links = PAGES.flatMap((page) => linksOf(page));

  it('links only to files and headings that exist', () => {
    expect(links.length).toBeGreaterThan(100);
    const broken = links.filter(
      ({ target, anchor }) =>
        !existsSync(join(ROOT, target)) || (anchor !== undefined && !anchorsOf(target).includes(anchor)),
    );
    expect(broken).toEqual([]);
  });

  it('links only to files that are packed with it', () => {
    const packed = [...JSON.parse(read('package.json')).files, 'README.md', 'LICENSE'];
    const isPacked = (file: string) => packed.some((path) => `${file}/`.startsWith(`${path}/`));
    expect(links.filter(({ page, target }) => isPacked(page) && !isPacked(target))).toEqual([]);
  });

  it('lists every page in its index', () => {
    const listed = ['docs/README.md', ...linksOf('docs/README.md').map(({ target }) => target)];
    expect(PAGES.filter((page) => page.startsWith('docs/') && !listed.includes(page))).toEqual([]);
  });

  it('has every page that a message, comment or setting names', () => {
    const missing = FILES.filter((file) => /^(src|config)\//.test(file)).flatMap((file) =>
      [...read(file).matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)]
        .filter(([, page = '', anchor]) => !PAGES.includes(page) || (anchor && !anchorsOf(page).includes(anchor)))
        .map(([name]) => `${file}: ${name}`),
    );
    expect(missing).toEqual([]);
  });
});

describe(`lines have at most ${MAX_COLUMNS} columns`, () => {
  it('in prose; table rows and commands cannot be wrapped', () => {
    expect(PAGES.flatMap((page) => longLines(page, proseOf(page).replace(/^ *\|.*/gm, '')))).toEqual([]);
  });

  // Prettier does not wrap comments or strings.
  it('in code', () => {
    const code = FILES.filter((file) => /\.(ts|[cm]js)$/.test(file));
    expect(code.flatMap((file) => longLines(file, read(file)))).toEqual([]);
  });
});
