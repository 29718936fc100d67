import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from '@jest/globals';
import { REPOSITORY } from '../package/installed-package.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const PROGRAM = join(REPOSITORY, 'test/e2e/no-patch-on-import.program.mjs');
const newDirectory = temporaryDirectories();

it('changes no class on import, and only the five callers of hooks in an application', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [PROGRAM, await newDirectory()]);
  const hooks = ['BeforeShutdown', 'Bootstrap', 'Destroy', 'Init', 'Shutdown'];
  const started = hooks.map((hook) => `NestApplicationContext.prototype.call${hook}Hook`);
  expect(JSON.parse(stdout)).toEqual({ imported: [], started });
});
