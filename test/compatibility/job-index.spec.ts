import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { processLogger } from '../../src/foundation/common/telemetry/index.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { copyFixture, JOB_ROW_RELEASES } from './fixture.js';
import { expectJobsToContinue } from './stored-jobs.js';

/** The only reason for which an intact index may be rebuilt. */
const OTHER_VERSION = /rebuilding the index .* of another version/;

const temporaryDirectory = temporaryDirectories();
let dir: string;
let index: string;
let warnings: string[];

beforeEach(() => {
  warnings = [];
  jest.spyOn(processLogger, 'warn').mockImplementation((message: string) => void warnings.push(message));
});
afterEach(() => void jest.restoreAllMocks());

const indexWarnings = () => warnings.filter((message) => message.includes('index'));

/** Runs the jobs. The stored index must serve them, unless today's code says that its version has changed. */
async function expectIndexToServe(state: string): Promise<void> {
  // A rebuild deletes the file. The open handle shows that, even if a new file takes its place.
  const file = await open(index);
  try {
    await expectJobsToContinue(state, { dir });
    const isKept = (await file.stat()).nlink > 0;
    expect(indexWarnings()).toEqual(isKept ? [] : [expect.stringMatching(OTHER_VERSION)]);
  } finally {
    await file.close();
  }
}

describe.each(JOB_ROW_RELEASES)('the index that release %s left after kill -9', (commit) => {
  const state = `${commit}/file-jobs.json`;

  beforeEach(async () => {
    dir = await copyFixture(`${commit}/file-jobs`, await temporaryDirectory());
    index = join(dir, '.mmmq.jobs/index.db');
  });

  it('serves the jobs, together with the end of the log', async () => {
    await expectIndexToServe(state);
  });

  it('serves them after a power failure has taken back its last transactions', async () => {
    await rm(`${index}-wal`);
    await expectIndexToServe(state);
  });

  it('holds nothing that the log lacks', async () => {
    await rm(join(dir, '.mmmq.jobs'), { recursive: true });
    await expectJobsToContinue(state, { dir });
    expect(indexWarnings()).toEqual([]);
  });
});
