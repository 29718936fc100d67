// Skips a build whose inputs and output are the same as after its last success. File times cannot decide that: git
// resets them, and `nest start` leaves newer files in dist/ that are not the package.
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** The record of the last successful build, in its output folder. */
export const DIGEST_FILE = '.build-digest';

/** Every build depends on these. npm describes the installed packages in node_modules/.package-lock.json. */
const TOOLS = ['scripts', 'package.json', 'package-lock.json', 'node_modules/.package-lock.json', 'tsconfig.json'];
/** Names that are skipped inside an input folder. No build reads a spec. */
const NOT_INPUT = /^(node_modules|dist)$|\.spec\.ts$/;

/** The files at a path, in a fixed order. A path that does not exist has none. */
function filesAt(root, path, isSkipped) {
  const stats = statSync(join(root, path), { throwIfNoEntry: false });
  if (stats === undefined) return [];
  if (!stats.isDirectory()) return stats.isFile() ? [path] : [];
  const names = readdirSync(join(root, path)).filter((name) => !isSkipped(name));
  return names.toSorted().flatMap((name) => filesAt(root, `${path}/${name}`, isSkipped));
}

function digestOf(root, paths, isSkipped) {
  const hash = createHash('sha256');
  for (const file of paths.flatMap((path) => filesAt(root, path, isSkipped))) {
    const bytes = readFileSync(join(root, file));
    hash.update(`${file}\0${bytes.length}\0`).update(bytes);
  }
  return hash.digest('hex');
}

/**
 * Begins a build, unless its output is current.
 * @param inputs the files and folders that the build reads, relative to `root`
 * @param output the folder that it writes
 * @returns a function to call after the build has succeeded, or undefined if there is nothing to build
 */
export function beginBuild(root, inputs, output) {
  const file = join(root, output, DIGEST_FILE);
  // Taken before the build, so that an edit during the build causes another one.
  const ofInputs = digestOf(root, [...TOOLS, ...inputs], (name) => NOT_INPUT.test(name));
  const record = () => `${ofInputs} ${digestOf(root, [output], (name) => name === DIGEST_FILE)}\n`;
  if (existsSync(file) && readFileSync(file, 'utf8') === record()) return undefined;
  rmSync(file, { force: true });
  return () => writeFileSync(file, record());
}
