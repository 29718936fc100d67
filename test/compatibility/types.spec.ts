import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { releasedSource } from '../queues/support/released-source.js';
import { fixturePath, RELEASES } from './fixture.js';

const ROOT = join(import.meta.dirname, '../..');

describe('the types of the released versions', () => {
  it('keep every exported value and type, and their members', async () => {
    const lists = RELEASES.map(({ folder }) => fixturePath(`${folder}/public-api.json`));
    const words = [join(import.meta.dirname, 'public-api.mjs'), 'check', ROOT, ...lists];
    const { stdout } = await promisify(execFile)(process.execPath, words);
    expect(JSON.parse(stdout)).toEqual([]);
  });

  it('compile the timeout functions and the own decorators of each release, on that release and today', async () => {
    const releases = ['f633f18a', '9de22889'];
    const checks = [{ root: join(ROOT, 'src'), releases }];
    for (const commit of releases) checks.push({ root: (await releasedSource(commit)).root, releases: [commit] });
    const words = [join(import.meta.dirname, 'job-timeout-types.program.mjs'), JSON.stringify(checks)];
    const { stdout } = await promisify(execFile)(process.execPath, words);
    expect(JSON.parse(stdout)).toEqual([[], [], []]);
  });
});
