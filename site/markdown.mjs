import { existsSync } from 'node:fs';
import { join, posix } from 'node:path';
import { pageOf, ROOT, siteFiles } from './pages.mjs';

/** The anchor that GitHub gives a heading, so that one link works in the repository and on the site. */
export const slugify = (heading) =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');

/**
 * Turns the repository's links into the site's. A link to a source file, whose text is an exported name, opens that
 * name in the API reference. A link to another file that the site lacks becomes plain text.
 */
export function repositoryLinks(markdown, apiAddresses) {
  const files = new Set(siteFiles());

  function addressOf(href, text, page) {
    const [path, anchor] = href.split('#');
    const target = posix.join(posix.dirname(page), path);
    const file = [target, posix.join(target, 'README.md')].find((candidate) => files.has(candidate));
    if (file !== undefined) return `/${pageOf(file)}${anchor ? `#${anchor}` : ''}`;
    if (!existsSync(join(ROOT, target))) throw new Error(`${page} links to ${target}, which does not exist`);
    if (!/^src\/.*\.ts$/.test(target) || !/^\w+$/.test(text)) return undefined;
    const address = apiAddresses[`${target}#${text}`];
    if (address === undefined) throw new Error(`${page} links to ${text}, but ${target} declares no such public name`);
    return address;
  }

  markdown.core.ruler.push('repository-links', ({ tokens, env: { relativePath: page } }) => {
    if (page === undefined || page.startsWith('api/')) return;
    for (const { children } of tokens.filter(({ type }) => type === 'inline'))
      for (const [position, token] of children.entries()) {
        if (token.type !== 'link_open' || /^(\w+:|#)/.test(token.attrGet('href'))) continue;
        const address = addressOf(token.attrGet('href'), children[position + 1].content, page);
        if (address !== undefined) token.attrSet('href', address);
        else
          for (const end of [token, children.slice(position).find(({ type }) => type === 'link_close')])
            Object.assign(end, { type: 'text', content: '' });
      }
  });
}

/** The theme draws `mermaid` blocks in the browser. */
export function diagrams(markdown) {
  const { fence } = markdown.renderer.rules;
  markdown.renderer.rules.fence = (tokens, position, ...rest) => {
    const { info, content } = tokens[position];
    if (info.trim() !== 'mermaid') return fence(tokens, position, ...rest);
    return `<Diagram source="${encodeURIComponent(content)}" />`;
  };
}

/** Vue would evaluate `{{ }}` in inline code. */
export function literalCode(markdown) {
  markdown.renderer.rules.code_inline = (tokens, position) =>
    `<code v-pre>${markdown.utils.escapeHtml(tokens[position].content)}</code>`;
}
