import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, jest } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { temporaryDirectories } from '../../test/support/temporary-directory.js';
import { warnOfUnreadSettings } from './unread-settings.warning.js';

const newDirectory = temporaryDirectories();

it('warns of a settings file with a similar name, unless another one is in use', async () => {
  const warn = jest.spyOn(Logger.prototype, 'warn').mockImplementation(() => undefined);
  const cwd = await newDirectory();
  await mkdir(join(cwd, 'config'));
  await writeFile(join(cwd, 'config/mmmq.yml'), '');
  warnOfUnreadSettings(cwd, {});
  warnOfUnreadSettings(cwd, { MMMQ_CONFIG_FILE: 'config/mmmq.yml' });
  await writeFile(join(cwd, 'config/mmmq.yaml'), '');
  warnOfUnreadSettings(cwd, {});
  expect(warn.mock.calls).toEqual([[expect.stringContaining('config/mmmq.yml is not read')]]);
  warn.mockRestore();
});
