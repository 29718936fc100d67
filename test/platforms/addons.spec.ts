import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe } from '@jest/globals';
import { REPOSITORY } from '../package/installed-package.js';
import { applications } from './support/applications.js';
import { run } from './support/programs.js';
import { addBareCopy, itPassesEveryScenario, SCENARIO_FILES, SCENARIO_TIMEOUT_MS } from './support/scenarios.js';

/** Stands in for the `open` of macOS, whose O_EXLOCK takes the lock that the addon takes. Linux ignores that flag. */
const EXCLUSIVE_OPEN = `
  const fs = require('node:fs');
  const { openSync } = fs;
  fs.openSync = (path, flags, mode) => {
    const fd = openSync(path, flags, mode);
    if (typeof flags !== 'number' || (flags & 0x20) === 0) return fd;
    if (require(${JSON.stringify(join(REPOSITORY, 'node_modules/fs-native-extensions'))}).tryLock(fd)) return fd;
    fs.closeSync(fd);
    throw Object.assign(new Error('resource temporarily unavailable'), { code: 'EAGAIN' });
  };
  require('node:module').syncBuiltinESMExports();`;

const application = applications();

/** Makes the installed package take the branches of macOS, on a system without /proc. */
async function pretendMacOs(app: string): Promise<void> {
  const dist = join(app, 'node_modules/mmmq/dist');
  await writeFile(join(app, 'exclusive-open.cjs'), EXCLUSIVE_OPEN);
  for (const file of (await readdir(dist, { recursive: true })).filter((name) => /\.c?js$/.test(name))) {
    const text = await readFile(join(dist, file), 'utf8');
    const changed = text.replaceAll('process.platform', '"darwin"').replaceAll('/proc/', '/no-proc/');
    // A thread runs no preload.
    const preload = file.endsWith('program.cjs') ? `require(${JSON.stringify(join(app, 'exclusive-open.cjs'))});` : '';
    await writeFile(join(dist, file), preload + changed);
  }
}

describe.each(['Linux', 'simulated macOS'])('Node on %s', (system) => {
  const flags = system === 'Linux' ? [] : ['-r', './exclusive-open.cjs'];
  let cwd: string;

  beforeAll(async () => {
    cwd = await application.linked(SCENARIO_FILES);
    if (system !== 'Linux') await pretendMacOs(cwd);
    await addBareCopy(cwd);
  }, SCENARIO_TIMEOUT_MS);

  itPassesEveryScenario(
    async (name) => (await run([process.execPath, ...flags, 'scenarios.mjs', name], { cwd })).stdout,
  );
});
