import { describe } from '@jest/globals';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { copyFixture } from './fixture.js';
import { itContinuesTheJobs } from './stored-jobs.js';

const temporaryDirectory = temporaryDirectories();

describe('the jobs that release 980e7da0 left in a directory after kill -9', () => {
  itContinuesTheJobs('980e7da0/file-jobs.json', async () => {
    const dir = await copyFixture('980e7da0/file-jobs', await temporaryDirectory());
    return { connection: { dir }, broker: { storage: { rootDir: dir } } };
  });
});
