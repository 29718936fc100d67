import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { pageOf, ROOT } from './pages.mjs';

const read = (file) => readFileSync(join(ROOT, file), 'utf8');

function itemOf(file) {
  const title = /^# (.+)$/m.exec(read(file))?.[1];
  if (title === undefined) throw new Error(`${file} has no title; start it with a "# " heading`);
  return { text: title.replaceAll('`', ''), link: `/${pageOf(file)}` };
}

/** One group for each heading of docs/README.md, with the pages that it is the first to link to. */
export function manualSidebar() {
  const listed = new Set(['README.md']);
  return read('docs/README.md')
    .split(/^#+ /m)
    .slice(1)
    .map((section, position) => {
      const files = [...section.matchAll(/\]\(([^):#]+\.md)\)/g)].map(([, path]) => posix.join('docs', path));
      // A table may name a runbook before the runbooks' own group does.
      const own = files.filter((file) => !file.startsWith('docs/runbooks/') || section.startsWith('Runbooks'));
      const items = own.filter((file) => !listed.has(file) && listed.add(file)).map(itemOf);
      if (position > 0) return { text: section.split('\n')[0], collapsed: true, items };
      return { text: 'Start', items: [{ text: 'Overview', link: '/overview' }, ...items] };
    });
}
