import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { fixturePath, RELEASES } from './fixture.js';

const ROOT = join(import.meta.dirname, '../..');

describe('the types of the released versions', () => {
  it('keep every exported value and type, and their members', async () => {
    const lists = RELEASES.map(({ folder }) => fixturePath(`${folder}/public-api.json`));
    const words = [join(import.meta.dirname, 'public-api.mjs'), 'check', ROOT, ...lists];
    const { stdout } = await promisify(execFile)(process.execPath, words);
    expect(JSON.parse(stdout)).toEqual([]);
  });
});
