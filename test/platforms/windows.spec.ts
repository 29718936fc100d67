import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { applications } from './support/applications.js';
import { findProgram, run } from './support/programs.js';
import {
  addBareCopy,
  installFromCondaForge,
  itPassesEveryScenario,
  SCENARIO_FILES,
  SCENARIO_TIMEOUT_MS,
} from './support/scenarios.js';

/** Wine 8 lacks a DLL that the checksum's addon needs, and TCP keep-alive. */
const WINE_GAPS = {
  'bcryptprimitives.def': 'LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n',
  'wine.cjs': "process.binding('tcp_wrap').TCP.prototype.setKeepAlive = () => 0;",
};

/** Released versions lock the whole file. */
const EARLIER_LOCK = `
  import { closeSync, openSync } from 'node:fs';
  import { crc32c } from '@node-rs/crc32';
  import { tryLock } from 'fs-native-extensions';
  import { DiskQueue } from 'mmmq/disk-queue';
  const open = () => DiskQueue.open({ dir: 'earlier', name: 'orders' });
  const queue = await open();
  const fd = openSync('earlier/.mmmq.lock', 'r+');
  const whileOpen = tryLock(fd);
  await queue.close();
  console.log(process.platform, crc32c(''), whileOpen, tryLock(fd), await open().catch((error) => error.code));
  closeSync(fd);`;

const application = applications();
let cwd: string;
let env: Record<string, string>;

/** Node in Wine cannot write to a pipe of Linux. */
async function node(...words: string[]): Promise<string> {
  const script = 'wine win/node.exe -r ./wine.cjs "$@" </dev/null >output 2>&1';
  const failure = await run(['sh', '-c', script, 'sh', ...words], { cwd, env }).then(() => '', String);
  return (await readFile(join(cwd, 'output'), 'utf8')) + failure;
}

describe('Node for Windows, under Wine', () => {
  beforeAll(async () => {
    const wine = findProgram('wine', "Debian's packages wine and wine64");
    const ld = findProgram('ld', "Debian's package binutils");
    const files = { ...SCENARIO_FILES, ...WINE_GAPS, 'earlier-lock.mjs': EARLIER_LOCK };
    cwd = await application.installed(files, ['--os=win32', '--cpu=x64', 'bullmq@6']);
    await addBareCopy(cwd);
    await installFromCondaForge(join(cwd, 'win'), '--platform', 'win-64', 'nodejs=22');
    await run([ld, ...'-m i386pep --shared -e 0 -o win/bcryptprimitives.dll bcryptprimitives.def'.split(' ')], { cwd });
    // Outside the application, because the prefix links to the root directory.
    const prefix = join(await application.empty(), 'prefix');
    env = {
      WINEPREFIX: prefix,
      WINEPATH: `Z:${cwd}/win`,
      WINEDEBUG: '-all',
      WINEDLLOVERRIDES: 'mscoree,mshtml=',
      LC_ALL: 'C.UTF-8',
    };
    await run([wine, 'winecfg', '-v', 'win10'], { cwd, env });
  }, 2 * SCENARIO_TIMEOUT_MS);

  // It ends only the programs of this prefix, and fails if there are none.
  afterAll(() => env && run(['wineserver', '-k'], { env }).catch(() => undefined));

  itPassesEveryScenario((name) => node('scenarios.mjs', name));

  it("loads both addons, and takes a lock that excludes an earlier version's", async () => {
    expect(await node('earlier-lock.mjs')).toBe('win32 0 false true MMMQ_LOCKED\n');
  }, 120_000);
});
