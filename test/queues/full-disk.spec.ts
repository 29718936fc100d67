import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { ErrorCode, type MmmqError } from '../../src/foundation/core/index.js';
import type { NewJob } from '../../src/jobs/queues/model/index.js';
import { LimitedFileSystem } from '../support/limited-file-system.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';
import { finishOf, newJob, QUEUE, TAKER, TestStore } from './support/store-fixture.js';

const KIB = 1024;
const MIB = 1024 * KIB;
const SLOW_MS = 120_000;
const newDirectory = temporaryDirectories();
let store: TestStore;

afterEach(() => store.close());

const textOf = (bytes: number): string => JSON.stringify('x'.repeat(bytes));
const jobs = (count: number, bytes: number, more?: Partial<NewJob>): NewJob[] =>
  Array.from({ length: count }, () => newJob('job', textOf(bytes), more));

async function openOnDisk(capacityBytes: number, reserveBytes: number) {
  const dir = await newDirectory();
  const fileSystem = new LimitedFileSystem(dir, capacityBytes);
  const open = async (): Promise<void> => void (store = await TestStore.onFiles(dir, { fileSystem, reserveBytes }));
  const filler = join(dir, '.filler');
  await open();
  return {
    dir,
    open,
    /** Another program takes the rest of the disk. */
    fill: async () => writeFile(filler, Buffer.alloc((await fileSystem.room(dir)).bytes), { flag: 'a' }),
    empty: () => rm(filler),
  };
}

/** @returns false if the disk is full */
function tryAdd(added: NewJob[], queue = QUEUE): Promise<boolean> {
  return store.call('addJobs', queue, added).then(
    () => true,
    (error: MmmqError) => (error.code === ErrorCode.DISK_FULL ? false : Promise.reject(error)),
  );
}

/** @returns the number of jobs that the disk took */
async function addUntilFull(bulk: number, bytes: number): Promise<number> {
  let count = 0;
  while (await tryAdd(jobs(bulk, bytes))) count += bulk;
  return count;
}

/** Completes jobs until the queue is empty. @returns their ids */
async function work(concurrency: number, isKept = false, result = 'null'): Promise<string[]> {
  const ids: string[] = [];
  const one = async (): Promise<void> => {
    for (let { job } = await store.work('take', QUEUE, TAKER); job !== undefined;) {
      ids.push(job.deferredFailure ?? job.id);
      ({ job } = await store.work('complete', QUEUE, finishOf(job.id, isKept, TAKER), result));
    }
  };
  await Promise.all(Array.from({ length: concurrency }, one));
  return ids;
}

async function expectAllDone(done: Promise<string[]>, count: number): Promise<void> {
  const ids = await done;
  expect([ids.length, new Set(ids).size, ids.filter((id) => !/^\d+$/.test(id))]).toEqual([count, count, []]);
}

describe('job queues on a full disk', () => {
  it('reject an add with an error that names the disk, and store nothing of it', async () => {
    const { dir, open } = await openOnDisk(2 * MIB, 128 * KIB);
    const count = await addUntilFull(10, 10 * KIB);
    await expect(store.call('addJobs', QUEUE, jobs(50, 10 * KIB))).rejects.toMatchObject({
      code: ErrorCode.DISK_FULL,
      message: expect.stringMatching(new RegExp(`^the disk .* is full, so nothing was stored.*${dir}`)),
    });
    await store.close();
    await open();
    expect(await store.call('count', QUEUE, ['waiting'])).toEqual([count]);
  });

  it('let workers finish all jobs while producers keep trying, and then accept jobs again', async () => {
    const { fill } = await openOnDisk(3 * MIB, 256 * KIB);
    await store.call('addJobs', QUEUE, jobs(160, 10 * KIB));
    await fill();
    const tooLarge = jobs(1, 3 * MIB);
    let rejections = 0;
    const stop = new AbortController();
    const producer = async (): Promise<void> => {
      while (!stop.signal.aborted) if (!(await tryAdd(tooLarge, 'bull:other'))) rejections += 1;
    };
    const producers = [producer(), producer()];
    await expectAllDone(
      work(8).finally(() => stop.abort()),
      160,
    );
    await Promise.all(producers);
    expect(rejections).toBeGreaterThan(0);
    await until(() => tryAdd(jobs(50, 4 * KIB)));
  });

  it(
    'work off a backlog from one bulk, whose records alone are larger than the reserve',
    async () => {
      const { fill } = await openOnDisk(32 * MIB, 1 * MIB);
      await store.call('addJobs', QUEUE, jobs(25_000, 200));
      await fill();
      expect(await tryAdd(jobs(100, 200))).toBe(false);
      await expectAllDone(work(256), 25_000);
      await until(() => tryAdd(jobs(100, 200)));
    },
    SLOW_MS,
  );

  it.each([
    ['drained', () => store.call('drain', QUEUE, true)],
    [
      'cleaned',
      async () => {
        while ((await store.call('clean', QUEUE, 'waiting', Infinity, 200)).length > 0);
      },
    ],
  ])(
    'accept jobs again after a backlog is %s, whose deletions are larger than the reserve',
    async (_name, remove) => {
      const { fill } = await openOnDisk(32 * MIB, 256 * KIB);
      const named = Array.from({ length: 3_000 }, (_, n) =>
        newJob('job', textOf(300), { id: `${n}`.padEnd(100, '.') }),
      );
      await store.call('addJobs', QUEUE, named);
      await fill();
      await remove();
      expect(await store.call('count', QUEUE, ['waiting'])).toEqual([0]);
      await until(() => tryAdd(jobs(100, 100)));
    },
    SLOW_MS,
  );

  it(
    'finish jobs that are larger than the reserve, past one that has to wait',
    async () => {
      const { fill, open } = await openOnDisk(96 * MIB, 4 * MIB);
      await store.call('addJobs', QUEUE, jobs(1, 8 * MIB - KIB, { id: 'later', delay: 1e9 }));
      const count = await addUntilFull(1, 7 * MIB);
      await store.close();
      await open();
      await fill();
      await expectAllDone(work(2), count);
      await until(() => tryAdd(jobs(1, 7 * MIB)));
      expect((await store.call('getJobs', QUEUE, ['later']))[0]?.data).toHaveLength(8 * MIB - KIB + 2);
    },
    SLOW_MS,
  );

  it(
    'free space behind a result that is larger than the reserve',
    async () => {
      const { fill } = await openOnDisk(96 * MIB, 4 * MIB);
      await store.call('addJobs', QUEUE, jobs(1, 10));
      await work(1, true, textOf(8 * MIB - KIB));
      await store.call('addJobs', QUEUE, jobs(800, 50 * KIB));
      await fill();
      await store.call('drain', QUEUE, true);
      await until(() => tryAdd(jobs(10, 50 * KIB)));
    },
    SLOW_MS,
  );

  it('free space behind old jobs whose results are newer and larger than the reserve together', async () => {
    const { fill } = await openOnDisk(16 * MIB, 256 * KIB);
    await store.call('addJobs', QUEUE, jobs(80, 30));
    await work(20, true, textOf(10 * KIB));
    await store.call('addJobs', QUEUE, jobs(100, 10 * KIB));
    await fill();
    await store.call('drain', QUEUE, true);
    await until(() => tryAdd(jobs(10, 10 * KIB)));
  });

  it('free space behind a waiting bulk whose records are larger than the reserve', async () => {
    const { fill } = await openOnDisk(32 * MIB, 1 * MIB);
    const named = Array.from({ length: 4_000 }, (_, n) => newJob('job', textOf(500), { id: `${n}`.padEnd(400, '.') }));
    await store.call('addJobs', 'bull:waiting', named);
    await store.call('addJobs', QUEUE, jobs(100, 50 * KIB));
    await fill();
    await store.call('drain', QUEUE, true);
    await until(() => tryAdd(jobs(10, 10 * KIB)));
  });

  it('finish small jobs while a large result waits for space', async () => {
    const { fill, empty } = await openOnDisk(8 * MIB, 128 * KIB);
    const ids = await store.call('addJobs', QUEUE, jobs(5, 30));
    await Promise.all(ids.map(() => store.work('take', QUEUE, TAKER)));
    await fill();
    const [large, ...small] = ids.map((id, n) =>
      store.work('complete', QUEUE, finishOf(id, true), textOf(n ? 1 : MIB)),
    );
    await Promise.all(small);
    expect(await store.call('count', QUEUE, ['active', 'completed'])).toEqual([1, 4]);
    expect(store.heldBy).toMatchObject([{ code: ErrorCode.DISK_FULL }]);
    await empty();
    await large;
  });

  it('open without a free byte, and recover the interrupted jobs when there is space', async () => {
    const { fill, empty, open } = await openOnDisk(1 * MIB, 0);
    await store.call('addJobs', QUEUE, jobs(2, 30));
    await store.work('take', QUEUE, TAKER);
    await store.close();
    await fill();
    await open();
    expect(await store.call('count', QUEUE, ['active', 'waiting'])).toEqual([1, 1]);
    const stalled = store.work('recoverStalled', QUEUE, 1);
    await until(() => store.heldBy.length > 0);
    await empty();
    expect(await stalled).toEqual(['1']);
  });
});

describe('the disk space of job queues', () => {
  /** Waits until the store no longer writes or trims. */
  async function comesToRest(poke: () => Promise<unknown>): Promise<void> {
    const trim = jest.spyOn(store.log, 'trim');
    let [quietSince, seen] = [performance.now(), ''];
    await until(async () => {
      await poke();
      const now = `${store.log.nextOffset} ${trim.mock.calls.length}`;
      if (now !== seen) [quietSince, seen] = [performance.now(), now];
      // More than two of the pauses between compactions.
      return performance.now() - quietSince > 2_200;
    });
  }

  it('returns when jobs are finished and removed', async () => {
    await openOnDisk(256 * MIB, 4 * MIB);
    await store.call('addJobs', QUEUE, jobs(1, 30, { id: 'oldest', delay: 1e9 }));
    await store.call('addJobs', QUEUE, jobs(1_000, 20 * KIB));
    await work(64);
    await until(() => store.log.usage.bytes < 2.5 * MIB);
    expect(await store.call('getState', QUEUE, 'oldest')).toBe('delayed');
  });

  it('is not compacted again and again if rows are much larger than their estimate', async () => {
    await openOnDisk(256 * MIB, 4 * MIB);
    // JSON needs six bytes for each of these characters.
    const named = Array.from({ length: 300 }, (_, n) => newJob('job', '{}', { id: `${'\u0001'.repeat(1_000)}${n}` }));
    await store.call('addJobs', QUEUE, named);
    const { bytes } = store.log.usage;
    await store.call('trimEvents', QUEUE, 0);
    // A burst delays the first compaction by two pauses, and on a busy machine that delay would look like rest.
    await until(() => store.log.usage.bytes < bytes);
    await comesToRest(async () => undefined);
    expect(store.log.firstOffset).toBeGreaterThan(0);
  });

  it('is not compacted again and again while a full disk rejects adds', async () => {
    await openOnDisk(2 * MIB, 128 * KIB);
    await addUntilFull(10, 10 * KIB);
    await comesToRest(() => tryAdd(jobs(1, 10 * KIB)));
    expect(await tryAdd(jobs(1, 10 * KIB))).toBe(false);
  });
});
