// Node for Windows under Wine. This is JavaScript, so that quick-lane.mjs can use it without Jest.
import { execFile } from 'node:child_process';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

const SOURCES = {
  wine: "Debian's packages wine and wine64",
  ld: "Debian's package binutils",
  micromamba: 'it from conda-forge',
};

/** Wine 8 lacks a DLL that programs written in Rust or Go need, and TCP keep-alive. */
const MISSING_DLL = 'LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n';
const NO_KEEP_ALIVE = "process.binding('tcp_wrap').TCP.prototype.setKeepAlive = () => 0;\n";

async function run([program, ...words], cwd, env = {}) {
  try {
    await promisify(execFile)(program, words, { cwd, env: { ...process.env, ...env } });
  } catch (error) {
    if (error.code !== 'ENOENT') throw error;
    throw new Error(`${program} is not on the PATH: install ${SOURCES[program]}`, { cause: error });
  }
}

/** The variables with which `wine node.exe` runs the Node that `installWindowsNode` has put into a folder. */
export const wineEnvironment = (dir) => ({
  WINEPREFIX: join(dir, 'prefix'),
  WINEPATH: `Z:${dir}/win`,
  WINEDEBUG: '-all',
  WINEDLLOVERRIDES: 'mscoree,mshtml=',
  LC_ALL: 'C.UTF-8',
  NODE_OPTIONS: `--require "Z:${dir}/wine.cjs"`,
});

/**
 * Installs conda-forge's Node for Windows, and creates Wine's prefix.
 * @param dir a folder outside any project, because Wine's prefix links to the root directory
 */
export async function installWindowsNode(dir) {
  // micromamba refuses the remains of a failed installation.
  await rm(join(dir, 'win'), { recursive: true, force: true });
  const create = ['micromamba', 'create', '-y', '-p', join(dir, 'win'), '-c', 'conda-forge', '--platform', 'win-64'];
  // Older than the supported version: under Wine 8, Node 26 cannot reserve its memory, and aborts at startup.
  await run([...create, 'nodejs=22'], dir);
  await writeFile(join(dir, 'wine.cjs'), NO_KEEP_ALIVE);
  await writeFile(join(dir, 'bcryptprimitives.def'), MISSING_DLL);
  await run(['wine', 'winecfg', '-v', 'win10'], dir, wineEnvironment(dir));
  // Go looks for it only in the system's folder.
  const dll = 'prefix/drive_c/windows/system32/bcryptprimitives.dll';
  await run(`ld -m i386pep --shared -e 0 -o ${dll} bcryptprimitives.def`.split(' '), dir);
}

/** Ends the programs of this folder's prefix, and no others. `wineserver` fails if there are none. */
export const stopWine = (dir) => run(['wineserver', '-k'], dir, wineEnvironment(dir)).catch(() => undefined);
