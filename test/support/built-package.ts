import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const DIST = join(import.meta.dirname, '../../dist');

/** The JavaScript files of one build, without the other build and the console. */
export function builtFiles(build: string = DIST): string[] {
  return readdirSync(build, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.js') && !/^(cjs|console)\//.test(file))
    .map((file) => join(build, file));
}

/** The modules in a built file, relative to `src/`. The bundler writes the path of each one before its code. */
export function modulesIn(file: string): string[] {
  return readFileSync(file, 'utf8').match(/(?<=^\/\/ )[\w./-]+\.js$/gm) ?? [];
}
