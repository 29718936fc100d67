import { describe, expect, it, jest } from '@jest/globals';
import { emptyJobs, MemoryQueues, pass, START_MS, timed } from './support/memory-queues.js';

const EACH_MINUTE = { pattern: '* * * * *' };
const memory = new MemoryQueues('fake');

describe('a job scheduler', () => {
  it.each([
    [{ every: 1_000 }, [0, 1_000, 2_000, 3_000]],
    [{ every: 1_000, limit: 2 }, [0, 1_000]],
    [{ every: 1_000, offset: 300 }, [300, 1_300, 2_300, 3_300]],
    [{ every: 1_000, startDate: START_MS + 2_500 }, [2_500, 3_500]],
    [{ pattern: '* * * * * *' }, [1_000, 2_000, 3_000]],
    [{ pattern: '*/2 * * * * *', immediately: true }, [0, 2_000]],
    [{ pattern: '* * * * * *', endDate: START_MS + 2_500 }, [1_000, 2_000]],
  ])('with %j runs at %j, once among all workers', async (repeat, expectedMs) => {
    const [processor, startsMs] = timed();
    await memory.queue().upsertJobScheduler('report', repeat);
    memory.worker(processor);
    memory.worker(processor);
    await pass(3_500);
    expect(startsMs).toEqual(expectedMs);
  });

  it.each([
    [{ every: 60_000 }, [0, 60_000]],
    [EACH_MINUTE, [60_000]],
  ])('with %j keeps its times when it is upserted again, and ends when it is removed', async (repeat, expectedMs) => {
    const [queue, [processor, startsMs]] = [memory.queue(), timed()];
    memory.worker(processor);
    for (let start = 0; start < 3; start += 1) {
      await queue.upsertJobScheduler('report', repeat);
      await pass(25_000);
    }
    await queue.removeJobScheduler('report');
    await pass(60_000);
    expect(startsMs).toEqual(expectedMs);
  });

  it('runs once for all the times that passed without a worker', async () => {
    const [processor, startsMs] = timed();
    await memory.queue().upsertJobScheduler('report', { every: 1_000 });
    jest.setSystemTime(START_MS + 10_500);
    memory.worker(processor);
    await pass(1_000);
    expect(startsMs).toEqual([10_500, 11_000]);
  });

  it.each([
    [EACH_MINUTE, EACH_MINUTE, [150_000, 180_000, 240_000]],
    [EACH_MINUTE, { ...EACH_MINUTE, limit: 9 }, [150_000, 180_000, 240_000]],
    [{ every: 60_000, offset: 1 }, { every: 60_000, offset: 1 }, [150_000, 180_001, 240_001]],
    [EACH_MINUTE, { pattern: '*/2 * * * *' }, [240_000]],
    [EACH_MINUTE, { ...EACH_MINUTE, tz: 'Asia/Seoul' }, [180_000, 240_000]],
    [EACH_MINUTE, { ...EACH_MINUTE, startDate: START_MS + 200_000 }, [240_000]],
  ])('with %j that misses its time and is upserted as %j runs at %j', async (before, after, expectedMs) => {
    const [queue, [processor, startsMs], versions] = [memory.queue(), timed(), new Set<number>()];
    await queue.upsertJobScheduler('report', before, { data: 1 });
    jest.setSystemTime(START_MS + 150_000);
    // Each instance of the application upserts it.
    for (const data of [2, 3]) await queue.upsertJobScheduler('report', after, { data });
    memory.worker(({ data }) => (versions.add(data), processor()));
    await pass(100_000);
    expect([startsMs, [...versions]]).toEqual([expectedMs, [3]]);
  });

  it.each([1, 2])('can be upserted after %i of its jobs were promoted, and keeps their history', async (count) => {
    const [queue, [processor, startsMs]] = [memory.queue(), timed()];
    await queue.upsertJobScheduler('report', EACH_MINUTE);
    memory.worker(processor);
    for (let promoted = 0; promoted < count; promoted += 1) {
      await queue.promoteJobs();
      await pass(0);
    }
    await queue.upsertJobScheduler('report', EACH_MINUTE);
    const next = await queue.upsertJobScheduler('report', EACH_MINUTE);
    await expect(next.remove()).rejects.toThrow('belongs to a job scheduler');
    await pass(180_000);
    expect(startsMs.slice(count)).toEqual([60_000, 120_000, 180_000]);
    expect(await queue.getJobCounts('completed', 'delayed')).toEqual({ completed: count + 3, delayed: 1 });
  });

  it('keeps its promoted job if the same pattern is upserted in a paused queue', async () => {
    const [queue, [processor, startsMs]] = [memory.queue(), timed()];
    await queue.pause();
    await (await queue.upsertJobScheduler('report', EACH_MINUTE)).promote();
    for (let start = 0; start < 2; start += 1) await queue.upsertJobScheduler('report', EACH_MINUTE);
    await queue.resume();
    memory.worker(processor);
    await pass(120_000);
    expect(startsMs).toEqual([0, 60_000, 120_000]);
  });
});

describe("BullMQ 5's option repeat", () => {
  const opts = { repeat: { pattern: '0 0 1 1 *' } } as object;

  it('is rejected in every kind of add, and nothing is stored', async () => {
    const queue = memory.queue();
    const adds = [
      () => queue.add('yearly', {}, opts),
      () => queue.addBulk([...emptyJobs(1), { name: 'yearly', data: {}, opts }]),
      () => memory.flows().add({ name: 'yearly', queueName: 'jobs', opts }),
    ];
    for (const add of adds) await expect(add()).rejects.toThrow(/option repeat .*upsertJobScheduler/);
    expect(await queue.count()).toBe(0);
  });

  it.each([{ pattern: '0 0 1 1 *' }, { every: 3_600_000 }])("runs a dashboard's copy of %j once", async (repeat) => {
    const queue = memory.queue();
    await queue.pause();
    const next = await queue.getJob((await queue.upsertJobScheduler('s', repeat)).id as string);
    const copy = await queue.add('copy', {}, { ...JSON.parse(JSON.stringify(next?.opts)), jobId: 'copy', delay: 0 });
    await queue.resume();
    memory.worker(async () => undefined);
    await pass(1_000);
    expect([await copy.getState(), await queue.getDelayedCount()]).toEqual(['completed', 1]);
  });
});
