import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { applications } from './support/applications.js';
import { run } from './support/programs.js';
import { addBareCopy, itPassesEveryScenario, SCENARIO_FILES, SCENARIO_TIMEOUT_MS } from './support/scenarios.js';
import { installWindowsNode, stopWine, wineEnvironment } from './support/wine.mjs';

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
let wineDir: string;

/** Node in Wine cannot write to a pipe of Linux. */
async function node(...words: string[]): Promise<string> {
  const script = 'wine node.exe "$@" </dev/null >output 2>&1';
  const env = wineEnvironment(wineDir);
  const failure = await run(['sh', '-c', script, 'sh', ...words], { cwd, env }).then(() => '', String);
  return (await readFile(join(cwd, 'output'), 'utf8')) + failure;
}

describe('Node for Windows, under Wine', () => {
  beforeAll(async () => {
    const files = { ...SCENARIO_FILES, 'earlier-lock.mjs': EARLIER_LOCK };
    cwd = await application.installed(files, ['--os=win32', '--cpu=x64', 'bullmq@6']);
    await addBareCopy(cwd);
    wineDir = await application.empty();
    await installWindowsNode(wineDir);
  }, 2 * SCENARIO_TIMEOUT_MS);

  afterAll(() => wineDir && stopWine(wineDir));

  itPassesEveryScenario((name) => node('scenarios.mjs', name));

  it("loads both addons, and takes a lock that excludes an earlier version's", async () => {
    expect(await node('earlier-lock.mjs')).toBe('win32 0 false true MMMQ_LOCKED\n');
  }, 120_000);
});
