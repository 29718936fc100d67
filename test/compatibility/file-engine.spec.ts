import { describe, expect, it } from '@jest/globals';
import { mmmq } from '../support/recording-terminal.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { copyFixture, ENGINE_RELEASES } from './fixture.js';
import { itContinuesTheKilledBroker } from './killed-broker.js';
import { itContinuesTheRetries } from './waiting-retries.js';

const temporaryDirectory = temporaryDirectories();
const copy = async (name: string) => copyFixture(name, await temporaryDirectory());

describe.each(ENGINE_RELEASES)('a data directory that release %s left after kill -9', (commit) => {
  itContinuesTheKilledBroker(`${commit}/file-engine.json`, async () => ({
    storage: { rootDir: await copy(`${commit}/file-engine`) },
  }));

  it('passes verify before recovery', async () => {
    expect(await mmmq(['verify', await copy(`${commit}/file-engine`)])).toMatchObject({ code: 0 });
  });
});

describe('the waiting retries that release 980e7da0 left in a directory after kill -9', () => {
  itContinuesTheRetries('980e7da0/file-retries.json', async () => ({
    storage: { rootDir: await copy('980e7da0/file-retries') },
  }));
});
