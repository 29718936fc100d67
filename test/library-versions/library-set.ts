import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The folders with other versions of the database libraries than those of the root. */
export const SETS = ['oldest', 'previous', 'middle', 'newest'] as const;
export const ROOT = join(import.meta.dirname, '../..');

/** Maps each package that a set pins to its version. */
export function versionsOf(set: string): Readonly<Record<string, string>> {
  return JSON.parse(readFileSync(join(import.meta.dirname, set, 'package.json'), 'utf8')).dependencies;
}

/** The set that this run tests. Without one, it tests the versions of the root. */
const SET = process.env['MMMQ_TEST_LIBRARIES'];
export const NODE_MODULES = SET ? join(import.meta.dirname, SET, 'node_modules') : join(ROOT, 'node_modules');

export function hasPackage(name: string): boolean {
  return name in (SET ? versionsOf(SET) : JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).devDependencies);
}

/** Keeps the entries whose package this run tests. */
export function available<Open>(entries: Record<string, readonly [packageName: string, open: Open]>) {
  const present = Object.entries(entries).filter(([, [packageName]]) => hasPackage(packageName));
  return Object.fromEntries(present.map(([name, [, open]]) => [name, open]));
}

/** Imports a package at the version that this run tests. */
export async function load(name: string) {
  // Node would silently take the root's version instead.
  if (!existsSync(NODE_MODULES)) throw new Error(`run "npm ci" in test/library-versions/${SET}`);
  const module = await (SET ? (await import(`./${SET}/load.mjs`)).load(name) : import(name));
  // Not every CommonJS package shows its names to an import.
  return { ...module.default, ...module };
}
