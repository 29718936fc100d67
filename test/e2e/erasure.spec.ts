import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from '@jest/globals';
import { describeErasure } from '../support/erasure.suite.js';
import { shops } from '../support/shop.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const newDirectory = temporaryDirectories();
const { run } = shops();

async function newStore() {
  const dir = await newDirectory();
  return {
    place: { dir },
    flags: ['--dir', dir],
    contents: async () => {
      let text = '';
      for (const entry of await readdir(dir, { recursive: true, withFileTypes: true })) {
        // A file may be trimmed meanwhile.
        const bytes = entry.isFile()
          ? await readFile(join(entry.parentPath, entry.name), 'latin1').catch(() => '')
          : '';
        text += `${entry.name}\n${bytes.replaceAll(/\0+/g, '\n')}\n`;
      }
      return text;
    },
    checkIntegrity: async () => expect(await run(['verify', dir])).toMatchObject({ code: 0 }),
  };
}

describeErasure(newStore);
