// Builds dist/: the bundled ES modules, their CommonJS copy, and the web console. Does nothing if dist/ is current.
import { spawnSync } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildCommonJs } from './build-commonjs.mjs';
import { beginBuild, DIGEST_FILE } from './build-digest.mjs';
import { bundle, INTERNAL, subpathFiles } from './bundle.mjs';
import { pruneDeclarations } from './declarations.mjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** Runs a program from node_modules, and ends the build if it fails. */
function run(program, ...words) {
  const options = { cwd: root, stdio: 'inherit' };
  const { status } = spawnSync(process.execPath, [join(root, 'node_modules', program), ...words], options);
  if (status !== 0) process.exit(status ?? 1);
}

const finishBuild = beginBuild(root, ['src', 'nest-cli.json', 'tsconfig.build.json'], 'dist');
if (finishBuild !== undefined) {
  console.error('building package');
  run('@nestjs/cli/bin/nest.js', 'build');
  const modules = await bundle(root);
  buildCommonJs(root, modules, pruneDeclarations(join(root, 'dist'), subpathFiles(root), INTERNAL));
  run('vite/bin/vite.js', 'build', 'src/console');
  appendFileSync(join(root, 'dist/.npmignore'), `/${DIGEST_FILE}\n`);
  finishBuild();
}
