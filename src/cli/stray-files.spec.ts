import { mkdir, rename, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { beforeEach, describe, expect, it } from '@jest/globals';
import { createDataDirectory, idx, mmm, OLDER, overwrite, TOPIC } from '../../test/support/damaged-directory.js';
import { fileEngine } from '../../test/support/file-engine.js';
import { mmmq } from '../../test/support/recording-terminal.js';
import { snapshot, temporaryDirectories } from '../../test/support/temporary-directory.js';

const SEGMENT = basename(mmm(OLDER));
const FILES = [
  '.DS_Store',
  `._${SEGMENT}`,
  '._mailer.checkpoint',
  'Thumbs.db',
  'desktop.ini',
  // On Windows and macOS, this is the same file as desktop.ini.
  ...(process.platform === 'linux' ? ['Desktop.ini'] : []),
  '.gitignore',
  `.${SEGMENT}.swp`,
  `${SEGMENT}~`,
  `#${SEGMENT}#`,
  ...(process.platform === 'win32' ? [] : ['Icon\r', `${SEGMENT}:Zone.Identifier`]),
];
const DIRECTORIES = ['.idea', '@eaDir', 'System Volume Information', '$RECYCLE.BIN'];

const newDirectory = temporaryDirectories();
let rootDir: string;

async function litter(dir: string): Promise<void> {
  for (const name of FILES) await writeFile(join(dir, name), 'stray');
  for (const name of DIRECTORIES) await mkdir(join(dir, name));
}

const straysIn = async (dir: string) => Object.values(await snapshot(dir)).filter((hex) => hex === '7374726179').length;

beforeEach(async () => {
  rootDir = join(await newDirectory(), 'data');
  await createDataDirectory(rootDir);
  for (const dir of ['', TOPIC, join(TOPIC, 'checkpoints')]) await litter(join(rootDir, dir));
});

describe('the files of Finder, Explorer and editors in a data directory', () => {
  it('are no finding of verify', async () => {
    expect(await mmmq(['verify', rootDir])).toMatchObject({ code: 0, output: expect.not.stringContaining('leftover') });
  });

  it('cause no warning at startup', async () => {
    const { engine, log } = fileEngine(rootDir);
    const topics = (await engine.open()).map(({ topic }) => topic);
    await engine.close();
    expect([topics, log.filter((line) => line.startsWith('warn'))]).toEqual([[TOPIC], []]);
  });

  it("stay out of a backup, and may be in the backup's target", async () => {
    const target = await newDirectory();
    await litter(target);
    expect((await mmmq(['backup', rootDir, target])).code).toBe(0);
    expect([(await mmmq(['verify', target])).code, await straysIn(target)]).toEqual([0, FILES.length]);
  });

  it('survive a repair', async () => {
    await overwrite(join(rootDir, idx(OLDER)), 0, Buffer.alloc(8, 0xff));
    expect(await mmmq(['repair', rootDir, '--write'])).toMatchObject({
      code: 0,
      output: expect.stringMatching(/Done/),
    });
    expect([(await mmmq(['verify', rootDir])).code, await straysIn(rootDir)]).toEqual([0, 3 * FILES.length]);
  });

  it('do not hide a topic of the same name', async () => {
    const other = join(await newDirectory(), 'data');
    await createDataDirectory(other);
    await rename(join(other, TOPIC), join(other, 'desktop.ini'));
    const { topics } = JSON.parse((await mmmq(['verify', other, '--json'])).output);
    expect(topics).toMatchObject([{ topic: 'desktop.ini' }]);
  });
});
