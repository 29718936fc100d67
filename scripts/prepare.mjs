// npm's `prepare` step. A git repository has no dist/, so installing from one must build it.
import { spawnSync } from 'node:child_process';
import { existsSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const nest = join(root, 'node_modules/@nestjs/cli/bin/nest.js');
const { INIT_CWD, npm_command: command, npm_config_ignore_scripts: ignoreScripts } = process.env;
/** For a git dependency, npm first installs the build tools with this variable set, then runs this step again. */
const installsBuildTools = '_PACOTE_NO_PREPARE_' in process.env;
const isSilent = process.env.npm_config_loglevel === 'silent';

/** npm hides the output of a dependency's scripts, so this writes to the terminal itself. */
function tellTerminal(message) {
  try {
    writeFileSync(process.platform === 'win32' ? '\\\\.\\CONOUT$' : '/dev/tty', `\r${message}\n`, { flag: 'r+' });
  } catch {
    // There is no terminal.
  }
}

function needsBuild() {
  // An unpacked tarball is already built.
  if (!existsSync(join(root, 'src/index.ts'))) return false;
  // npm 10 runs this step for `npm pack` even with --ignore-scripts.
  if (command === 'pack' || command === 'publish') return ignoreScripts !== 'true';
  // An application that depends on the repository may be running `npm ci` too, but in its own folder.
  const runsInClone = INIT_CWD !== undefined && `${realpathSync(INIT_CWD)}${sep}`.startsWith(`${root}${sep}`);
  if (!runsInClone) return true;
  if (installsBuildTools) return false;
  // After `npm ci`, each script builds what it needs. After --omit=dev there is no compiler.
  return command !== 'ci' && existsSync(nest);
}

if (installsBuildTools && !isSilent) tellTerminal('mmmq: building from source, which takes about a minute');

if (needsBuild()) {
  if (!existsSync(nest)) {
    console.error(`mmmq cannot be built, because its build tools are not installed: run "npm ci" in ${root}`);
    process.exit(1);
  }
  // Standard output belongs to `npm pack --json`.
  const { status } = spawnSync(process.execPath, ['scripts/build.mjs'], { cwd: root, stdio: ['ignore', 2, 2] });
  process.exitCode = status ?? 1;
}
