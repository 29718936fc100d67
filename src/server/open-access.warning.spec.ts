import { describe, expect, it } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { tokenSettings } from '../../test/support/access.js';
import { recordingLogger } from '../../test/support/disk-queue.js';
import { temporaryDirectories } from '../../test/support/temporary-directory.js';
import { loadSettings } from '../broker/settings/standalone/index.js';
import { warnIfOpenToNetwork } from './open-access.warning.js';

const newDirectory = temporaryDirectories();

describe('the warning about a port without authentication', () => {
  it.each([
    [{ SERVER_HOST: '0.0.0.0' }, 1],
    [{ SERVER_HOST: '::' }, 1],
    [{ SERVER_HOST: '127.example.com' }, 1],
    [{ SERVER_HOST: '0.0.0.0', MMMQ_AUTH_TOKENS: JSON.stringify([tokenSettings('a', ['read'])]) }, 0],
    [{ SERVER_HOST: 'localhost' }, 0],
    [{ SERVER_HOST: '::1' }, 0],
    [{}, 0],
  ])('with %j is logged %i times', async (env, count) => {
    const { logger, log } = recordingLogger();
    Logger.overrideLogger(logger);
    warnIfOpenToNetwork(loadSettings({ cwd: await newDirectory(), env }));
    expect(log).toHaveLength(count);
  });
});
