/*
 * Runs `npm test` with Node for Windows under Wine: npm run test:wine -- [arguments for Jest]
 *
 * Jest needs the Windows builds of its addons, so the run uses a copy of the working tree with its own node_modules.
 * The copy and Node stay in the temporary folder mmmq-wine for the next run.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ROOT } from '../../scripts/steps.mjs';
import { installWindowsNode, stopWine, wineEnvironment } from './support/wine.mjs';

/** Not in ~/.cache: on Windows, Jest's globs match nothing below a folder whose name starts with a dot. */
const DIR = join(tmpdir(), 'mmmq-wine');
const COPY = join(DIR, 'mmmq');
const LOG = join(ROOT, 'reports/wine.log');
const RESULTS = 'reports/lanes/quick.json';
/** One test needs git for Windows, which is not installed. */
const WITHOUT_GIT = '--testNamePattern=^(?!the lanes for a change count committed)';

function copyWorkingTree() {
  mkdirSync(COPY, { recursive: true });
  for (const name of readdirSync(COPY)) if (name !== 'node_modules') rmSync(join(COPY, name), { recursive: true });
  const words = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
  for (const file of execFileSync('git', words, { cwd: ROOT, encoding: 'utf8' }).split('\0'))
    if (file !== '' && existsSync(join(ROOT, file))) cpSync(join(ROOT, file), join(COPY, file));
}

/** Installs Node and the packages, unless an earlier run has done so for this lockfile. */
async function install() {
  const record = join(DIR, 'installed-lock.json');
  const lockfile = readFileSync(join(ROOT, 'package-lock.json'), 'utf8');
  if (existsSync(record) && readFileSync(record, 'utf8') === lockfile) return;
  rmSync(record, { force: true });
  console.error(`installing Node and the packages for Windows in ${DIR}`);
  await installWindowsNode(DIR);
  const flags = ['--os=win32', '--cpu=x64', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
  execFileSync('npm', ['ci', ...flags], { cwd: COPY, stdio: 'inherit' });
  writeFileSync(record, lockfile);
}

mkdirSync(DIR, { recursive: true, mode: 0o700 });
if (lstatSync(DIR).uid !== process.getuid()) throw new Error(`${DIR} belongs to another user: set TMPDIR`);
copyWorkingTree();
await install();

// Node in Wine cannot write to a pipe of Linux. The file also keeps each spec's result if the run is interrupted.
mkdirSync(join(ROOT, 'reports'), { recursive: true });
writeFileSync(LOG, '');
const log = openSync(LOG, 'a');
const wine = spawn('wine', ['node.exe', 'test/lanes/run.mjs', 'quick', WITHOUT_GIT, ...process.argv.slice(2)], {
  cwd: COPY,
  env: { ...process.env, ...wineEnvironment(DIR) },
  stdio: ['ignore', log, log],
});
spawn('tail', ['-n', '+1', '-f', `--pid=${wine.pid}`, LOG], { stdio: 'inherit' });
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => stopWine(DIR));

const [exitCode] = await once(wine, 'exit');
await stopWine(DIR);
if (existsSync(join(COPY, RESULTS))) cpSync(join(COPY, RESULTS), join(ROOT, 'reports/wine.json'));
process.exitCode = exitCode ?? 1;
