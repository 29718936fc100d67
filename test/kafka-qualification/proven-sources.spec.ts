import { describe, expect, it } from '@jest/globals';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { writeTree } from '../support/file-tree.js';
import { provenSourcesSha256 } from './proven-sources.js';

const newDirectory = temporaryDirectories();

const SEND = `import { crc } from 'crc';
import { limit, size } from './limit.js';
import { wire } from '../protocol/wire.js';
export const send = (count: number) => wire(crc(count < limit, size), import('./limit.js'));`;
const LIMIT = 'export const limit = 5, size = 1;';
const WIRE = 'export const wire = String;';
const FILES = { 'producer/send.ts': SEND, 'producer/limit.ts': LIMIT, 'protocol/wire.ts': WIRE };

async function hashOf(files: Readonly<Record<string, string>>): Promise<string> {
  const inKafka = Object.entries(files).map(([path, text]) => [`src/kafka/${path}`, text]);
  return provenSourcesSha256(await writeTree(await newDirectory(), Object.fromEntries(inKafka)));
}

describe('the hash of the qualified sources', () => {
  it('is the same after files are renamed and moved, and their imports are reordered and wrapped', async () => {
    const moved = {
      'producer/a/sender.ts': `import { wire } from '../../protocol/z.js';
import { crc } from 'crc';
import {
  limit,
  size,
} from '../../protocol/bounds.js';
export const send = (count: number) => wire(crc(count < limit, size), import('../../protocol/bounds.js'));`,
      'protocol/bounds.ts': LIMIT,
      'protocol/z.ts': WIRE,
    };
    expect(await hashOf(moved)).toBe(await hashOf(FILES));
  });

  it.each([
    ['a comment', { 'producer/limit.ts': `// Why.\n${LIMIT}` }],
    ['a type', { 'producer/send.ts': SEND.replace(': number', ': bigint') }],
    ['a spec', { 'producer/send.spec.ts': 'test();' }],
    ['another folder', { 'fetch/fetch.ts': 'fetch();' }],
  ])('ignores a change to %s', async (_what, change) => {
    expect(await hashOf({ ...FILES, ...change })).toBe(await hashOf(FILES));
  });

  it.each([
    ['an operator', { 'producer/send.ts': SEND.replace('<', '<=') }],
    ['a constant', { 'producer/limit.ts': LIMIT.replace('5', '6') }],
    ['the protocol', { 'protocol/wire.ts': WIRE.replace('String', 'Number') }],
    ['an imported name', { 'producer/send.ts': SEND.replace('{ wire }', '{ other as wire }') }],
    ['an imported package', { 'producer/send.ts': SEND.replace("'crc'", "'other'") }],
    ['the set of files', { 'protocol/more/copy.ts': WIRE }],
  ])('changes with %s', async (_what, change) => {
    expect(await hashOf({ ...FILES, ...change })).not.toBe(await hashOf(FILES));
  });
});
