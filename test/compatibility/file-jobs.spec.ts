import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { mmmqConnection } from '../../src/jobs/bullmq/index.js';
import { mmmq } from '../support/recording-terminal.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';
import { copyFixture, JOB_ROW_RELEASES } from './fixture.js';
import { withQueues } from './job-checks.mjs';
import { UNERASED } from './newer-job-checks.mjs';
import { itContinuesTheJobs, JOB_API } from './stored-jobs.js';

const temporaryDirectory = temporaryDirectories();
const copy = async (commit: string) => copyFixture(`${commit}/file-jobs`, await temporaryDirectory());

// job-index.spec.ts checks how a release's index is read.
describe.each(['980e7da0', ...JOB_ROW_RELEASES])('the jobs that %s left in a directory after kill -9', (commit) => {
  itContinuesTheJobs(`${commit}/file-jobs.json`, async () => {
    const dir = await copy(commit);
    return { connection: { dir }, broker: { storage: { rootDir: dir } } };
  });

  it('pass verify before recovery', async () => {
    expect(await mmmq(['verify', await copy(commit)])).toMatchObject({ code: 0 });
  });
});

describe.each(JOB_ROW_RELEASES)('the other files that release %s left in a job directory', (commit) => {
  async function segmentsOf(dir: string): Promise<string[]> {
    const names = (await readdir(join(dir, '@queues'))).filter((name) => name.endsWith('.mmm'));
    return names.toSorted().map((name) => join(dir, '@queues', name));
  }

  it('show that a copy lacks the last segment', async () => {
    const dir = await copy(commit);
    const last = String((await segmentsOf(dir)).at(-1));
    await rm(last);
    await rm(last.replace(/mmm$/, 'idx'));
    await expect(withQueues(JOB_API, mmmqConnection({ dir }), (open) => open.queue('mail').count())).rejects.toThrow(
      'the end of the log is missing',
    );
  });

  it('show that an erasure is overdue, so it begins at the start', async () => {
    const dir = await copy(commit);
    const hasRemovedJob = async () => {
      // The erasure deletes segments meanwhile.
      const contents = await Promise.all((await segmentsOf(dir)).map((path) => readFile(path).catch(() => UNERASED)));
      return contents.some((content) => content.includes(UNERASED));
    };
    expect(await hasRemovedJob()).toBe(true);
    await withQueues(JOB_API, mmmqConnection({ dir }), async (open) => {
      await open.queue('mail').count();
      await until(async () => !(await hasRemovedJob()));
    });
  });
});
