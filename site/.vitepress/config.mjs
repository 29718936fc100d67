import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineConfig } from 'vitepress';
import { diagrams, literalCode, repositoryLinks, slugify } from '../markdown.mjs';
import { ROOT, STAGE } from '../pages.mjs';
import { manualSidebar } from '../sidebar.mjs';

const api = JSON.parse(readFileSync(join(STAGE, 'api.json'), 'utf8'));
const icon = `data:image/svg+xml;base64,${readFileSync(join(ROOT, 'src/console/icon.svg'), 'base64')}`;

/** Ranks the task pages first. VitePress sends this function to the browser as text, so it can use no other name. */
const boostDocument = (address, term) => {
  if (address.startsWith('/api/') && address.endsWith(`#${term}`)) return 1;
  if (/^\/(api|bench|examples|[A-Z]|docs\/(internals|runbooks))/.test(address)) return 0.3;
  if (/kafka|outbox|cdc/.test(address)) return 0.6;
  return /^\/docs\/(start|events|jobs)\//.test(address) ? 2 : 1;
};

export default defineConfig({
  title: 'mmmq',
  description: 'Durable events and jobs for NestJS, with no server to run.',
  srcDir: STAGE,
  cacheDir: 'node_modules/.cache/vitepress',
  // Keeps the site's settings out of every HTML file.
  metaChunk: true,
  head: [['link', { rel: 'icon', href: icon }]],
  // Examples name addresses on the reader's machine.
  ignoreDeadLinks: 'localhostLinks',
  markdown: {
    anchor: { slugify },
    config: (markdown) => markdown.use(repositoryLinks, api.addresses).use(diagrams).use(literalCode),
  },
  transformPageData({ relativePath, frontmatter }) {
    if (relativePath.startsWith('api/')) frontmatter.pageClass = 'api';
  },
  themeConfig: {
    logo: icon,
    nav: [
      { text: 'Manual', link: '/docs/', activeMatch: '^/docs/' },
      { text: 'API', link: '/api/', activeMatch: '^/api/' },
      { text: 'Changelog', link: '/CHANGELOG' },
    ],
    sidebar: {
      '/api/': [
        { text: 'API reference', items: api.pages },
        { text: 'Command line', items: [{ text: 'Commands', link: '/api/commands' }] },
      ],
      '/': manualSidebar(),
    },
    outline: [2, 3],
    search: { provider: 'local', options: { detailedView: true, miniSearch: { searchOptions: { boostDocument } } } },
  },
  // The search index is one large chunk, which loads when the search opens.
  vite: { build: { chunkSizeWarningLimit: 4096, reportCompressedSize: false } },
});
