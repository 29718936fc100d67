// The compiler writes a declaration file for every module, but users can reach fewer than half of them.
import { existsSync, readdirSync, readFileSync, rmdirSync, rmSync, writeFileSync } from 'node:fs';
import { join, posix } from 'node:path';

const RELATIVE_IMPORT = /(?<=(?:from |import |import\()['"])\.[^'"]+(?=['"])/g;

const declarationOf = (file) => file.replace(/\.(c?)js$/, '.d.$1ts');

/**
 * Removes the declarations that no entry reaches. Those that only `internal` entries reach stay, because the benchmarks
 * compile against them, but npm does not pack them.
 * @returns the declarations that the public entries reach
 */
export function pruneDeclarations(dist, entries, internal) {
  const published = reachedFrom(dist, entries);
  const kept = reachedFrom(dist, [...entries, ...internal]);
  const paths = readdirSync(dist, { recursive: true }).map((path) => path.replaceAll('\\', '/'));
  for (const path of paths) if (/\.d\.c?ts$/.test(path) && !kept.has(path)) rmSync(join(dist, path));
  for (const folder of paths.filter((path) => !path.includes('.')).toSorted((a, b) => b.length - a.length))
    if (readdirSync(join(dist, folder)).length === 0) rmdirSync(join(dist, folder));
  const unpacked = [...kept].filter((path) => !published.has(path));
  writeFileSync(join(dist, '.npmignore'), unpacked.map((path) => `/${path}\n`).join(''));
  return [...published];
}

function reachedFrom(dist, entries) {
  const reached = new Set(entries.map(declarationOf));
  for (const file of reached)
    for (const specifier of readFileSync(join(dist, file), 'utf8').match(RELATIVE_IMPORT) ?? []) {
      const imported = declarationOf(posix.join(posix.dirname(file), specifier));
      // An example in a comment may import a file that does not exist.
      if (/\.d\.c?ts$/.test(imported) && existsSync(join(dist, imported))) reached.add(imported);
    }
  return reached;
}
