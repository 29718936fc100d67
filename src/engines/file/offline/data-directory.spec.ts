import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { createDataDirectory, TOPIC } from '../../../../test/support/damaged-directory.js';
import { mmmq } from '../../../../test/support/recording-terminal.js';
import { snapshot, temporaryDirectories } from '../../../../test/support/temporary-directory.js';

const newDirectory = temporaryDirectories();

/** Paths around a data directory that are not data directories themselves. */
const WRONG: readonly [name: string, path: string, expected: (dir: string) => string][] = [
  ['a missing directory', 'nodir', (dir) => `directory ${dir} does not exist`],
  ['a file', 'file', (dir) => `${dir} is not a directory`],
  ['an empty directory', 'empty', (dir) => `${dir} is not a broker data directory: it contains no topic`],
  ['a directory with unrelated files', 'photos', (dir) => `${dir} is not a broker data directory`],
  ['the parent directory', '.', (dir) => `${dir} is not a broker data directory`],
  ['a topic directory', `data/${TOPIC}`, (dir) => `${dir} is a topic directory; specify its parent, ${dirname(dir)}`],
];

const COMMANDS: readonly (readonly [string, ...string[]])[] = [
  ['verify'],
  ['verify', '--live'],
  ['repair'],
  ['repair', '--write'],
  ['dump', TOPIC],
  ['dump', TOPIC, '--live'],
];

describe('a path that is not a data directory', () => {
  it.each(WRONG)('is rejected by every offline tool with the reason: %s', async (_name, path, expected) => {
    const parent = await newDirectory();
    await createDataDirectory(join(parent, 'data'));
    await mkdir(join(parent, 'empty'));
    await mkdir(join(parent, 'photos/cats'), { recursive: true });
    await writeFile(join(parent, 'photos/cats/tom.jpg'), 'cat');
    await writeFile(join(parent, 'file'), '');
    const before = await snapshot(parent);
    const dir = join(parent, path);
    for (const [command, ...words] of COMMANDS) {
      const { code, output, notes } = await mmmq([command, dir, ...words]);
      expect([command, code, output]).toEqual([command, 2, '']);
      expect(notes).toContain(`mmmq: ${expected(dir)}`);
    }
    expect(await snapshot(parent)).toEqual(before);
  });
});
