// The steps that come before a program of this repository can run. They need no POSIX shell.
import { spawnSync } from 'node:child_process';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { beginBuild } from './build-digest.mjs';

export const ROOT = join(import.meta.dirname, '..');

const OPTIONS = { cwd: ROOT, stdio: 'inherit' };

const node = (...words) => spawnSync(process.execPath, words, OPTIONS);

/** All that a project may import. The projects reach into each other's folders, and into the built package. */
const SOURCES = ['src', 'dist', 'examples', 'bench', 'test', 'bench/peers/node_modules/.package-lock.json'];

/** Compiles a project into its folder dist/, unless that is current. */
const tsc =
  (project, sources = SOURCES) =>
  () => {
    const finishBuild = beginBuild(ROOT, sources, `${project}/dist`);
    if (finishBuild === undefined) return { status: 0 };
    console.error(`building ${project}`);
    const result = node('node_modules/typescript/bin/tsc', '-p', `${project}/tsconfig.json`);
    if (result.status === 0) finishBuild();
    return result;
  };

/** Installs the packages of a folder, unless they are newer than its lockfile. */
const install = (folder) => () => {
  const modifiedMs = (path) => statSync(join(ROOT, folder, path), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  if (modifiedMs('node_modules/.package-lock.json') > modifiedMs('package-lock.json')) return { status: 0 };
  console.error(`installing the packages of ${folder}`);
  // On Windows, npm is a batch file, which only a shell can start.
  return spawnSync(`npm ci --prefix ${folder} --include=dev`, { ...OPTIONS, shell: true });
};

const STEPS = {
  package: () => node('scripts/build.mjs'),
  examples: tsc('examples'),
  bench: tsc('bench'),
  'peer clients': install('bench/peers'),
  peers: tsc('bench/peers'),
  'oldest libraries': install('test/library-versions/oldest'),
  'previous libraries': install('test/library-versions/previous'),
  'middle libraries': install('test/library-versions/middle'),
  'newest libraries': install('test/library-versions/newest'),
  'site tools': install('site'),
  postgres: tsc('test/postgres'),
  // It imports from no other folder, so it can be built beside the package.
  kafka: tsc('test/kafka-cluster', ['test/kafka-cluster']),
  qualification: tsc('test/kafka-qualification'),
  crash: tsc('test/crash'),
  mutants: tsc('test/mutants'),
};

const done = new Set();

/**
 * Runs a step, unless this process has already run it.
 * @throws {Error} with the step's `exitCode`, if it fails
 */
export function build(name) {
  if (done.has(name)) return;
  const { status, signal, error } = STEPS[name]();
  if (status !== 0) {
    const reason = error?.message ?? `it ended with ${signal ?? status}`;
    throw Object.assign(new Error(`could not build ${name}: ${reason}`), { exitCode: status ?? 1 });
  }
  done.add(name);
}
