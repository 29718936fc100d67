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

/** A page's headings, each with the anchor that GitHub gives it and the index of its line. */
export function headingsOf(page: string): { anchor: string; line: number }[] {
  return proseOf(page)
    .split('\n')
    .flatMap((text, line) => {
      const [, heading] = /^#+ (.+)$/.exec(text) ?? [];
      if (heading === undefined) return [];
      const words = heading.toLowerCase().replace(/[^\p{L}\p{N} _-]/gu, '');
      return { anchor: words.replaceAll(' ', '-'), line };
    });
}
