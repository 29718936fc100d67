import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { INDEXES, pageOf, ROOT } from './pages.mjs';

const read = (file) => readFileSync(join(ROOT, file), 'utf8');

function itemOf(file) {
  const title = /^# (.+)$/m.exec(read(file))?.[1];
  if (title === undefined) throw new Error(`${file} has no title; start it with a "# " heading`);
  return { text: title.replaceAll('`', ''), link: `/${pageOf(file)}` };
}

/** The pages that a part of an index links to. A link to a heading only refers to a page that is listed elsewhere. */
function pagesIn(text, index) {
  const files = [...text.matchAll(/\]\(([^):#]+\.md)\)/g)].map(([, path]) => posix.join(posix.dirname(index), path));
  return [...new Set(files)].filter((file) => !INDEXES.includes(file));
}

/** One group for each section of the manual's index that lists pages, and one for each other index. */
export function manualSidebar() {
  const [main, ...others] = INDEXES;
  const [start, ...sections] = read(main)
    .split(/^## /m)
    .map((section) => ({ text: section.split('\n')[0], items: pagesIn(section, main).map(itemOf) }))
    .filter(({ items }) => items.length > 0);
  const indexes = others.map((index) => ({ ...itemOf(index), items: pagesIn(read(index), index).map(itemOf) }));
  return [
    { text: start.text, items: [{ text: 'Overview', link: '/overview' }, ...start.items] },
    ...[...sections, ...indexes].map((group) => ({ ...group, collapsed: true })),
  ];
}
