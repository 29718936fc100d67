import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const ORIGIN = 'http://site.invalid';
const valuesOf = (html, pattern) => [...html.matchAll(pattern)].map(([, value]) => value);

/** The links of a built site whose file or anchor is missing. VitePress itself does not check anchors. */
export function brokenLinks(directory) {
  const pages = new Map(
    readdirSync(directory, { recursive: true })
      .filter((file) => file.endsWith('.html'))
      .map((file) => {
        const html = readFileSync(join(directory, file), 'utf8');
        const page = { ids: valuesOf(html, /<[^<>]* id="([^"]*)"/g), links: valuesOf(html, /<a [^>]*href="([^"]*)"/g) };
        return [`/${file.replaceAll('\\', '/')}`, page];
      }),
  );
  function isBroken({ origin, pathname, hash }) {
    if (origin !== ORIGIN) return false;
    const file = decodeURIComponent(pathname).replace(/\/$/, '/index.html');
    if (hash === '') return !existsSync(join(directory, file));
    return !pages.get(file)?.ids.includes(decodeURIComponent(hash.slice(1)));
  }
  return [...pages].flatMap(([page, { links }]) =>
    [...new Set(links)].filter((link) => isBroken(new URL(link, ORIGIN + page))).map((link) => `${page}: ${link}`),
  );
}
