import { chmod, chown, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect } from '@jest/globals';
import {
  append,
  idx,
  LAST,
  createDataDirectory,
  mmm,
  OLDER,
  TOPIC,
} from '../../../../test/support/damaged-directory.js';
import { FaultyFileSystem } from '../../../../test/support/faulty-file-system.js';
import { itOnPosix } from '../../../../test/support/posix.js';
import { mmmq } from '../../../../test/support/recording-terminal.js';
import { temporaryDirectories } from '../../../../test/support/temporary-directory.js';

const newDirectory = temporaryDirectories();
/** Only root can change a file's owner. */
const OTHER_USER = process.getuid?.() === 0 ? 65_534 : process.getuid?.();

describe('files created by a repair', () => {
  itOnPosix('have the owner and permissions of the originals', async () => {
    const rootDir = join(await newDirectory(), 'data');
    await createDataDirectory(rootDir);
    await append(join(rootDir, mmm(OLDER)), Buffer.from('tail'));
    for (const path of ['', TOPIC, mmm(OLDER), mmm(LAST)]) {
      await chmod(join(rootDir, path), path.endsWith('.mmm') ? 0o600 : 0o700);
      if (OTHER_USER !== undefined) await chown(join(rootDir, path), OTHER_USER, OTHER_USER);
    }
    await rm(join(rootDir, idx(LAST)));
    const { code, output } = await mmmq(['repair', rootDir, '--write']);
    const [, backupDir = ''] = /are backed up in (\S+)/.exec(output) ?? [];

    const access = async (path: string): Promise<string> => {
      const { mode, uid } = await stat(path);
      return `${(mode & 0o777).toString(8)} of ${uid}`;
    };
    expect([code, await access(join(rootDir, idx(LAST)))]).toEqual([0, `600 of ${OTHER_USER}`]);
    expect([
      await access(backupDir),
      await access(join(backupDir, TOPIC)),
      await access(join(backupDir, mmm(OLDER))),
    ]).toEqual([`700 of ${OTHER_USER}`, `700 of ${OTHER_USER}`, `600 of ${OTHER_USER}`]);
  });

  itOnPosix('explains the required permissions when the backup cannot be written', async () => {
    const rootDir = join(await newDirectory(), 'data');
    await createDataDirectory(rootDir);
    await rm(join(rootDir, idx(LAST)));
    const fileSystem = new FaultyFileSystem();
    fileSystem.fail({ operation: 'makeDirectory', path: /\.repair-/, errno: 'EACCES' });
    const { code, notes } = await mmmq(['repair', rootDir, '--write'], fileSystem);
    expect([code, notes]).toEqual([
      2,
      expect.stringContaining(
        'Run this command as root, or as the owner of the data directory with write access to ' +
          `${dirname(rootDir)}, where the backup is created`,
      ),
    ]);
  });
});
