import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { INDEXES, isRedirect } from '../../site/pages.mjs';
import { headingsOf, linksOf, proseOf } from '../support/markdown.js';
import { RELEASED_PATHS } from './released-paths.js';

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

const anchorsOf = (page: string) => headingsOf(page).map(({ anchor }) => anchor);

/** Whether a `page` or `page#anchor` exists. */
function exists(address: string): boolean {
  const [page = '', anchor] = address.split('#');
  return PAGES.includes(page) && (anchor === undefined || anchorsOf(page).includes(anchor));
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

  it('lists every page in an index', () => {
    const listed = [
      'docs/README.md',
      ...INDEXES.flatMap((index: string) => linksOf(index)).map(({ target }) => target),
    ];
    const manual = PAGES.filter((page) => page.startsWith('docs/') && !isRedirect(page));
    expect(manual.filter((page) => !listed.includes(page))).toEqual([]);
  });

  it('has every page that a message, comment, setting or alert names', () => {
    // Changing a message there makes the qualification evidence stale, so it may lead through a redirect.
    const isQualified = (file: string) => file.startsWith('src/kafka/protocol/');
    const missing = FILES.filter((file) => /^(src|config|deploy)\//.test(file)).flatMap((file) =>
      [...read(file).matchAll(/\b(docs\/[\w/-]+\.md)(?:#[\w-]+)?/g)]
        .filter(([address, page]) => !exists(address) || (isRedirect(page) && !isQualified(file)))
        .map(([address]) => `${file}: ${address}`),
    );
    expect(missing).toEqual([]);
  });

  it('has every page and heading that a release names', () => {
    expect(RELEASED_PATHS.filter((address) => !exists(address))).toEqual([]);
  });

  it('does not link to a redirect', () => {
    expect(links.filter(({ target }) => PAGES.includes(target) && isRedirect(target))).toEqual([]);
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
