import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');

/** Blanks the lines of code blocks, so that line numbers stay the same. */
export function proseOf(page: string, root = ROOT): string {
  return readFileSync(join(root, page), 'utf8').replace(/^ *```.*?^ *```$/gms, (block) => block.replace(/.+/g, ''));
}

/** A page's links to files. Paths are relative to the root. */
export function linksOf(page: string, root = ROOT) {
  return [...proseOf(page, root).matchAll(/\]\((?!https?:)([^)#\s]*)(?:#([^)\s]+))?\)/g)].map(([, path, anchor]) => ({
    page,
    target: path ? posix.join(posix.dirname(page), path) : page,
    anchor,
  }));
}
