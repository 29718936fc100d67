import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import { mmmq } from '../support/recording-terminal.js';
import { copyFixture } from './fixture.js';
import { itContinuesTheKilledBroker } from './killed-broker.js';

let parent: string | undefined;
afterAll(() => parent && rm(parent, { recursive: true, force: true }));

async function copy(name: string): Promise<string> {
  parent ??= await mkdtemp(join(tmpdir(), 'mmmq-test-'));
  return copyFixture('e32ff646/file-engine', join(parent, name));
}

describe('a data directory that release e32ff646 left after kill -9', () => {
  itContinuesTheKilledBroker('e32ff646/file-engine.json', async () => ({ storage: { rootDir: await copy('data') } }));

  it('passes verify before recovery', async () => {
    expect(await mmmq(['verify', await copy('unopened')])).toMatchObject({ code: 0 });
  });
});
