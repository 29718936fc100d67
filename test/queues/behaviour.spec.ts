import { once } from 'node:events';
import { describe, expect, it, jest } from '@jest/globals';
import { type Job, Worker } from 'bullmq';
import { until } from '../support/until.js';
import { elapsedMs, emptyJobs, MemoryQueues, pass, START_MS, timed, TOKEN } from './support/memory-queues.js';

const memory = new MemoryQueues('fake');

describe('a worker', () => {
  it.each([-3_600_000, 3_600_000])('removes no job before its age if its clock is off by %i ms', async (offsetMs) => {
    const queue = memory.queue();
    await queue.addBulk(emptyJobs(2));
    const [first, second] = [await memory.take(), await memory.take()];
    await first.moveToCompleted('done', TOKEN, false);
    // The backend reads the worker's clock at once, before the store reads its own.
    jest.spyOn(Date, 'now').mockReturnValueOnce(START_MS + offsetMs);
    await queue.getBackend().moveToCompleted(second, 'done', { age: 60 }, TOKEN, false);
    expect((await queue.getJob('2'))?.finishedOn).toBe(START_MS + offsetMs);
    expect(await queue.getCompletedCount()).toBe(2);
  });

  it('runs as many jobs at once as its concurrency allows', async () => {
    const [queue, [processor, startsMs]] = [memory.queue(), timed(100)];
    await queue.addBulk(emptyJobs(7));
    memory.worker(processor, { concurrency: 3 });
    await pass(300);
    expect(startsMs).toEqual([0, 0, 0, 100, 100, 100, 200]);
    expect(await queue.getCompletedCount()).toBe(7);
  });

  it('starts the first job of a backlog before it has filled its slots', async () => {
    const [queue, takenAtStart] = [memory.queue(), [] as number[]];
    await queue.addBulk(emptyJobs(50));
    let taken = 0;
    memory.worker(async () => void takenAtStart.push(taken), { concurrency: 50 }).on('active', () => (taken += 1));
    await pass(0);
    expect(takenAtStart).toHaveLength(50);
    expect(takenAtStart[0]).toBe(1);
  });

  it.each([
    ['plain', 'plain'],
    [new Error(''), 'threw a value without a message'],
  ])('stores a reason when its processor throws %p', async (thrown, reason) => {
    const [queue, events] = [memory.queue(), await memory.events()];
    const finished = (await queue.add('job', {})).waitUntilFinished(events).catch((error: Error) => error.message);
    memory.worker(() => Promise.reject(thrown));
    await pass(0);
    expect(await finished).toContain(reason);
    expect((await queue.getJob('1'))?.failedReason).toBe(await finished);
  });

  it('fails a job once whose result is too large', async () => {
    const queue = memory.queue();
    await queue.add('job', {}, { attempts: 3 });
    const errors: Error[] = [];
    const worker = memory.worker(async () => 'x'.repeat(8 * 1024 * 1024));
    worker.removeAllListeners('error').on('error', (error) => errors.push(error));
    await pass(0);
    const failedReason = expect.stringContaining('limits.maxDataBytes');
    expect(await queue.getFailed()).toMatchObject([{ attemptsStarted: 1, failedReason }]);
    expect(errors).toMatchObject([{ code: 'MMMQ_QUEUE_LIMIT' }]);
  });

  it.each([new Date(START_MS), Number.NaN])('never gets a job with the delay %p', async (delay) => {
    const queue = memory.queue();
    await expect(queue.add('job', {}, { delay: delay as number })).rejects.toThrow('the delay of a job');
    const job = await queue.add('job', {}, { delay: 1 });
    await expect(job.changeDelay(delay as number)).rejects.toThrow('the delay of a job');
    expect(await queue.count()).toBe(1);
  });

  it('starts a job only after its add has resolved', async () => {
    const [queue, order] = [memory.queue(), [] as string[]];
    memory.worker(timed()[0]).on('active', () => order.push('active'));
    await queue.add('job', {});
    order.push('added');
    await pass(0);
    expect(order).toEqual(['added', 'active']);
  });

  it('has found the queue empty when it is ready, so it starts the first job before it takes the second', async () => {
    const [queue, order] = [memory.queue(), [] as string[]];
    const worker = memory.worker(async ({ id }) => order.push(`started ${id}`), { concurrency: 2 });
    await worker.on('active', ({ id }) => order.push(`taken ${id}`)).waitUntilReady();
    await queue.addBulk(emptyJobs(2));
    await pass(0);
    expect(order).toEqual(['taken 1', 'started 1', 'taken 2', 'started 2']);
  });

  it('gets a job before a worker that is created after the add', async () => {
    // Only with real timers do the first worker's take and the add share a group.
    jest.useRealTimers();
    const queue = memory.queue();
    await memory.worker(timed()[0], { name: 'first' }).waitUntilReady();
    await queue.add('job', {});
    memory.worker(timed()[0], { name: 'second' });
    await until(async () => (await queue.getCompletedCount()) === 1);
    expect(await queue.getCompleted()).toMatchObject([{ processedBy: 'first' }]);
  });

  it('wakes for a delayed job that is due before the one it waits for', async () => {
    const [queue, [processor, startsMs]] = [memory.queue(), timed()];
    memory.worker(processor);
    await queue.add('job', {}, { delay: 25_000 });
    await pass(100);
    await queue.add('job', {}, { delay: 50 });
    await pass(25_000);
    expect(startsMs).toEqual([150, 25_000]);
  });

  it.each([
    ['fixed', [0, 100, 200, 300]],
    ['exponential', [0, 100, 300, 700]],
  ])('retries with %s back-off, and fails the job after its last attempt', async (type, expectedMs) => {
    const [queue, [processor, startsMs]] = [memory.queue(), timed()];
    memory.worker(() => processor().then(() => Promise.reject(new Error('no'))));
    await queue.add('job', {}, { attempts: 4, backoff: { type, delay: 100 } });
    await pass(5_000);
    expect(startsMs).toEqual(expectedMs);
    expect(await queue.getFailed()).toMatchObject([{ attemptsMade: 4, failedReason: 'no' }]);
  });

  it('takes no job while it or its queue is paused', async () => {
    const [queue, [processor, startsMs]] = [memory.queue(), timed()];
    const worker = memory.worker(processor);
    for (const paused of [queue, worker]) {
      await pass(0);
      await paused.pause();
      await queue.add('job', {});
      await pass(100);
      await paused.resume();
    }
    await pass(0);
    expect(startsMs).toEqual([100, 200]);
  });

  it('gets an empty result from the end of an attempt that leaves no job to take', async () => {
    await memory.queue().add('job', {});
    expect(await (await memory.take()).moveToCompleted('done', TOKEN, true)).toEqual([]);
    await memory.queue().add('job', {}, { attempts: 2, backoff: 100 });
    expect(await (await memory.take()).moveToFailed(new Error('no'), TOKEN, true)).toEqual([]);
  });

  it('is listed for its own queue until it closes', async () => {
    const queue = memory.queue();
    const worker = memory.worker(null, { name: 'first' });
    memory.worker(null, { name: 'other' }, 'others');
    await memory.events();
    expect(await queue.getWorkers()).toMatchObject([{ name: 'jobs', rawname: expect.stringMatching(/:w:first$/) }]);
    await worker.close();
    expect(await queue.getWorkersCount()).toBe(0);
  });
});

describe('the limits of a queue', () => {
  it('starts the last job before a rate limit, when the same sync reports that limit', async () => {
    jest.useRealTimers();
    const [queue, started] = [memory.queue(), [] as string[]];
    await queue.add('job', {});
    const processor = async ({ id }: Job): Promise<void> => {
      if (started.push(id) > 1) return;
      await once(worker, 'drained');
      await queue.count();
      // The waiting slot takes job 2. This job's completion follows in the same sync, and meets the limit.
      void queue.addBulk(emptyJobs(2));
      await new Promise((resolve) => process.nextTick(resolve));
    };
    const worker = memory.worker(processor, { concurrency: 2, limiter: { max: 2, duration: 3_600_000 } });
    await until(async () => (await queue.getCompletedCount()) === 2);
    expect(started).toEqual(['1', '2']);
  });

  it.each(['workers', 'queue'])('starts two jobs a second in all, with that rate limit on the %s', async (owner) => {
    const [queue, [processor, startsMs]] = [memory.queue(), timed()];
    if (owner === 'queue') await queue.setGlobalRateLimit(2, 1_000);
    const options = owner === 'queue' ? {} : { limiter: { max: 2, duration: 1_000 } };
    await queue.addBulk(emptyJobs(5));
    memory.worker(processor, options);
    memory.worker(processor, options);
    await pass(3_000);
    expect(startsMs).toEqual([0, 0, 1_000, 1_000, 2_000]);
  });

  it('runs a job again after the rate limit that it has set, without counting an attempt', async () => {
    const [queue, runs] = [memory.queue(), [] as unknown[]];
    await queue.addBulk(emptyJobs(2));
    const processor = async ({ id, attemptsMade }: Job): Promise<void> => {
      if (runs.push([id, attemptsMade, elapsedMs()]) > 1) return;
      await queue.rateLimit(500);
      throw Worker.RateLimitError();
    };
    memory.worker(processor, { limiter: { max: 10, duration: 1_000 } });
    await pass(1_000);
    expect(runs).toEqual([
      ['1', 0, 0],
      ['1', 0, 500],
      ['2', 0, 500],
    ]);
  });

  it('keeps the global concurrency across workers, and uses a higher one at once', async () => {
    const [queue, [processor, startsMs]] = [memory.queue(), timed(100)];
    await queue.setGlobalConcurrency(2);
    await queue.addBulk(emptyJobs(6));
    memory.worker(processor, { concurrency: 5 });
    memory.worker(processor, { concurrency: 5 });
    await pass(150);
    await queue.setGlobalConcurrency(4);
    await pass(200);
    expect(startsMs).toEqual([0, 0, 100, 100, 150, 150]);
  });
});

describe('a stalled job', () => {
  const options = { lockDuration: 1_000, stalledInterval: 300 };

  it('runs again once its lock has expired, and fails when it has stalled too often', async () => {
    const [queue, [processor, startsMs], stalled] = [memory.queue(), timed(60_000), [] as string[]];
    await queue.add('job', {});
    memory
      .worker(processor, { ...options, skipLockRenewal: true, concurrency: 3 })
      .on('stalled', (id) => stalled.push(id));
    await pass(5_000);
    expect([startsMs, stalled]).toEqual([
      [0, 1_200],
      ['1', '1'],
    ]);
    expect(await queue.getFailed()).toMatchObject([{ failedReason: 'job stalled more than allowable limit' }]);
  });

  it('is not one whose worker renews the lock', async () => {
    const [queue, [processor, startsMs]] = [memory.queue(), timed(3_000)];
    await queue.add('job', {});
    memory.worker(processor, { ...options, concurrency: 2 });
    await pass(3_000);
    expect(startsMs).toEqual([0]);
    expect(await queue.getCompleted()).toMatchObject([{ stalledCounter: 0 }]);
  });
});

describe('promoteJobs', () => {
  it('ignores priorities, as the released versions do', async () => {
    const queue = memory.queue();
    await queue.addBulk([2, 1, 0].map((priority) => ({ name: 'job', data: {}, opts: { priority, delay: 1_000 } })));
    await queue.promoteJobs();
    expect([await memory.take(), await memory.take(), await memory.take()].map(({ id }) => id)).toEqual([
      '1',
      '2',
      '3',
    ]);
  });
});

describe('retryJobs', () => {
  it('ignores a priority, as the released versions do', async () => {
    const queue = memory.queue();
    await queue.add('job', {}, { priority: 2 });
    await (await memory.take()).moveToFailed(new Error('no'), TOKEN);
    await queue.retryJobs();
    expect(await queue.getJobState('1')).toBe('waiting');
  });

  it('retries each job once, even if it fails again before the last batch', async () => {
    // With only the date faked, each batch takes a turn of the event loop.
    jest.useRealTimers();
    jest.useFakeTimers({ now: START_MS, doNotFake: ['setTimeout', 'clearTimeout', 'nextTick', 'setImmediate'] });
    const [queue, worker] = [memory.queue(), memory.worker(null)];
    const failNext = async () => (await worker.getNextJob(TOKEN, { block: false })).moveToFailed(new Error(), TOKEN);
    await queue.addBulk(emptyJobs(50));
    for (let count = 0; count < 50; count += 1) await failNext();
    const retrying = queue.retryJobs({ count: 1 });
    jest.setSystemTime(START_MS + 1);
    await failNext();
    expect(await queue.getWaitingCount()).toBeLessThan(49);
    await retrying;
    expect(await queue.getFailed()).toMatchObject([{ id: '1', attemptsMade: 2 }]);
    expect(await queue.getWaitingCount()).toBe(49);
  });
});

describe('QueueEvents', () => {
  it('reports the life of a job in order, from its own start or from a given event', async () => {
    const queue = memory.queue();
    await queue.add('earlier', {}, { delay: 60_000 });
    const [live, replay] = [await memory.events(), await memory.events({ lastEventId: '0', autorun: false })];
    const [seen, replayed] = [live, replay].map((events) => {
      const found: string[] = [];
      for (const name of ['added', 'delayed', 'waiting', 'active', 'progress', 'completed'] as const)
        events.on(name, ({ jobId }: { jobId: string }) => found.push(`${name} ${jobId}`));
      return found;
    });
    memory.worker((job) => job.updateProgress(50));
    await pass(0);
    await queue.add('job', {}, { delay: 100 });
    await pass(100);
    void replay.run();
    await pass(0);
    const life = ['added 2', 'delayed 2', 'waiting 2', 'active 2', 'progress 2', 'completed 2'];
    expect([seen, replayed]).toEqual([life, ['added 1', 'delayed 1', ...life]]);
  });

  it('ends waitUntilFinished with the result or the reason, also for a job that has finished before', async () => {
    const [queue, events] = [memory.queue(), await memory.events()];
    const jobs = [await queue.add('good', {}), await queue.add('bad', {})];
    const outcomes = (): Promise<unknown[]> =>
      Promise.all(jobs.map((job) => job.waitUntilFinished(events).catch((error: Error) => error.message)));
    const early = outcomes();
    await pass(60_000);
    memory.worker(({ name }) => (name === 'good' ? Promise.resolve({ sum: 3 }) : Promise.reject(new Error('no'))));
    await pass(0);
    expect(await early).toEqual([{ sum: 3 }, 'no']);
    expect(await outcomes()).toEqual([{ sum: 3 }, 'no']);
  });
});

describe('metrics', () => {
  it('count the finished jobs of each minute, newest first, up to the number of points', async () => {
    const queue = memory.queue();
    memory.worker(timed()[0], { metrics: { maxDataPoints: 3 } });
    for (const count of [4, 3, 0, 2, 1]) {
      await queue.addBulk(emptyJobs(count));
      await pass(0);
      await pass(60_000);
    }
    expect(await queue.getMetrics('completed')).toEqual({
      meta: { count: 10, prevCount: 9, prevTS: START_MS + 240_000 },
      data: [2, 0, 3],
      count: 3,
    });
    expect(await queue.getMetrics('failed')).toMatchObject({ meta: { count: 0 }, data: [] });
  });

  it.each([
    ['close a minute once if the clocks of two nodes disagree', [59, 61, 59, 61, 59, 61, 121], [5, 1]],
    ['continue after the clock was set back', [3_600, 0, 1, 61], [3]],
  ])('%s', async (_, seconds, data) => {
    const queue = memory.queue();
    const worker = memory.worker(null, { metrics: { maxDataPoints: 10 } });
    await queue.addBulk(emptyJobs(seconds.length));
    for (const second of seconds) {
      jest.setSystemTime(START_MS + second * 1_000);
      await (await worker.getNextJob(TOKEN, { block: false })).moveToCompleted('done', TOKEN, false);
    }
    expect((await queue.getMetrics('completed')).data).toEqual(data);
  });
});

describe('a flow', () => {
  it.each([
    ['waiting', {}],
    ['prioritized', { priority: 1 }],
    ['active', {}],
  ])('fails a parent that is %s when its child fails, without running it', async (state, options) => {
    const [queue, [processor, startsMs]] = [memory.queue(), timed()];
    const parent = { id: 'parent', queue: queue.qualifiedName };
    await queue.add('job', {}, { ...options, jobId: parent.id });
    const active = state === 'active' ? await memory.take() : undefined;
    await memory.queue('children').add('job', {}, { parent, failParentOnFailure: true });
    await (await memory.take('children')).moveToFailed(new Error('no'), TOKEN);
    expect(await queue.getJobState(parent.id)).toBe(state);

    await active?.moveToWait(TOKEN);
    memory.worker(processor);
    await pass(0);
    expect(startsMs).toEqual([]);
    expect(await queue.getFailed()).toMatchObject([{ failedReason: 'child bull:children:1 failed' }]);
  });

  it('keeps a failed child when its unprocessed children are removed', async () => {
    const children = ['has-failed', 'waits'].map((jobId) => ({ name: 'job', queueName: 'jobs', opts: { jobId } }));
    const flow = await memory.flows().add({ name: 'job', queueName: 'parents', children });
    await (await memory.take()).moveToFailed(new Error('no'), TOKEN);
    await flow.job.removeUnprocessedChildren();
    expect(await memory.queue().getJobs()).toMatchObject([{ id: 'has-failed' }]);
  });
});

describe.each(['__proto__', 'constructor', '../x', '🐇 é', 'wait', 'meta', 'events', 'id', 'a\n"b"'])(
  'the text %j',
  (text) => {
    it('works as the name of a queue, and as the id of a job, a deduplication and a scheduler', async () => {
      const [queue, events] = [memory.queue(text), await memory.events({}, text)];
      // BullMQ refuses the names of its Redis keys as the id of a job.
      const jobId = ['wait', 'meta', 'events', 'id'].includes(text) ? 'child' : text;
      const children = [{ name: text, queueName: text, opts: { jobId } }];
      const flow = await memory.flows().add({ name: 'parent', queueName: text, children });
      await queue.upsertJobScheduler(text, { every: 1_000, startDate: START_MS + 1_000 });
      const { id } = await queue.add(text, {}, { delay: 1_000, deduplication: { id: text } });
      expect(await queue.getDeduplicationJobId(text)).toBe(id);

      const result = flow.job.waitUntilFinished(events);
      memory.worker(async (job) => (job.id === jobId ? job.log(text) : job.getChildrenValues()), {}, text);
      await pass(0);
      expect(await result).toEqual({ [`bull:${text}:${jobId}`]: 1 });
      expect(await queue.getJobLogs(jobId)).toEqual({ logs: [text], count: 1 });
      expect(await queue.remove(jobId)).toBe(1);
      expect(await queue.getJobSchedulers()).toMatchObject([{ key: text }]);
      expect(await queue.getJobCounts('completed', 'delayed')).toEqual({ completed: 1, delayed: 2 });
      expect(await memory.queue().getJobCountByTypes()).toBe(0);
    });
  },
);
