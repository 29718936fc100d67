// Builds dist/: the bundled ES modules, their CommonJS copy, and the web console.
import { spawnSync } from 'node:child_process';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildCommonJs } from './build-commonjs.mjs';
import { bundle, INTERNAL, subpathFiles } from './bundle.mjs';
import { pruneDeclarations } from './declarations.mjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** Runs a program from node_modules, and ends the build if it fails. */
function run(program, ...words) {
  const options = { cwd: root, stdio: 'inherit' };
  const { status } = spawnSync(process.execPath, [join(root, 'node_modules', program), ...words], options);
  if (status !== 0) process.exit(status ?? 1);
}

run('@nestjs/cli/bin/nest.js', 'build');
const modules = await bundle(root);
buildCommonJs(root, modules, pruneDeclarations(join(root, 'dist'), subpathFiles(root), INTERNAL));
run('vite/bin/vite.js', 'build', 'src/console');
