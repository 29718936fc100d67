import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, posix } from 'node:path';

export const ROOT = join(import.meta.dirname, '..');
/** VitePress reads copies of the pages, because they import Vue, which is installed only below this folder. */
export const STAGE = join(import.meta.dirname, '.pages');

/** The manual's index, followed by the indexes that it links to. Together they list every page. */
export const INDEXES = ['docs/README.md', 'docs/outbox.md', 'docs/kafka.md', 'docs/internals/README.md'];

/** A redirect keeps a path that a release prints. Its front matter hides it from VitePress's search. */
export const isRedirect = (file) => /^---\r?\nsearch: false\b/.test(readFileSync(join(ROOT, file), 'utf8'));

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

/** A README is the index page of its folder, except at the top, where the home page is. */
export const pageOf = (file) => (file === 'README.md' ? 'overview.md' : file.replace(/\/README\.md$/, '/index.md'));

/** VitePress serves the files in `public` as they are. */
export function stage(file) {
  cpSync(join(ROOT, file), join(STAGE, file.endsWith('.json') ? `public/${file}` : pageOf(file)));
}

/** The home page shows the README's examples, so that the two cannot differ. */
export function stageHome() {
  const examples = readFileSync(join(ROOT, 'README.md'), 'utf8').match(/^```ts$.*?^```$/gms);
  const home = readFileSync(join(import.meta.dirname, 'home.md'), 'utf8');
  const filled = home.replaceAll(/<!-- README example with (\w+) -->/g, (_comment, name) => {
    const example = examples.find((code) => code.includes(name));
    if (example === undefined) throw new Error(`the home page needs an example of README.md with ${name}`);
    return example;
  });
  writeFileSync(join(STAGE, 'index.md'), filled);
}
