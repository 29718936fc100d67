import { cpSync, existsSync, readdirSync } from 'node:fs';
import { join, posix } from 'node:path';

export const ROOT = join(import.meta.dirname, '..');
/** VitePress reads copies of the pages, because they import Vue, which is installed only below this folder. */
export const STAGE = join(import.meta.dirname, '.pages');

const filesIn = (folder) =>
  readdirSync(join(ROOT, folder), { recursive: true }).map((file) => posix.join(folder, file.replaceAll('\\', '/')));

/** The files of the repository that the site has. They keep their paths, so relative links mean the same in both. */
export function siteFiles() {
  const examples = readdirSync(join(ROOT, 'examples')).map((name) => `examples/${name}/README.md`);
  return [
    ...readdirSync(ROOT).filter((name) => name.endsWith('.md')),
    ...filesIn('docs').filter((file) => /\.(md|png|svg|json)$/.test(file)),
    ...['bench/README.md', ...examples].filter((file) => existsSync(join(ROOT, file))),
  ];
}

/** A README is the index page of its folder. */
export const pageOf = (file) => file.replace(/(^|\/)README\.md$/, '$1index.md');

/** VitePress serves the files in `public` as they are. */
export function stage(file) {
  cpSync(join(ROOT, file), join(STAGE, file.endsWith('.json') ? `public/${file}` : pageOf(file)));
}
