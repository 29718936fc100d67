import os from 'node:os';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { FlowProducer, Queue, Worker } from 'bullmq';
import type { Session } from '../../src/jobs/bullmq/session.js';
import { processLogger } from '../../src/foundation/common/telemetry/index.js';
import { type QueueCall, RetentionSweep } from '../../src/jobs/queues/model/index.js';
import { untilTrue } from '../support/until.js';
import { everyConnection } from './support/every-connection.js';

const DAY_MS = 86_400_000;
const RULES = { removeOnFail: { age: 7 * 86_400, count: 4 } };
const [realNow, realUptime] = [Date.now, os.uptime];
const { keep, newStore } = everyConnection();

const setClockAhead = (ms: number) => jest.spyOn(Date, 'now').mockImplementation(() => realNow() + ms);

beforeEach(() => void jest.spyOn(processLogger, 'warn').mockReturnValue());
afterEach(() => void jest.restoreAllMocks());

/** A queue with three failed jobs and stored rules, and a worker that has started after that. */
async function open(kind: 'dir' | 'url' | 'postgres', failedAgoMs: number) {
  const connect = await newStore(kind);
  const queue = keep(new Queue('mail', connect()));
  const { call } = (queue.getBackend() as unknown as { session: Session }).session;
  const earlier = keep(new Worker('mail', null, connect()));
  for (let count = 0; count < 3; count += 1) {
    await queue.add('job', {});
    const { id } = await earlier.getNextJob('token');
    const finish = { id, token: 'token', finishedOn: Date.now() - failedAgoMs, keep: {} };
    await call('fail', queue.qualifiedName, finish as never, {}, 1);
  }
  await earlier.close();
  await call('setRetention', queue.qualifiedName, { completed: {}, failed: RULES.removeOnFail });
  const worker = keep(new Worker('mail', null, connect(RULES)));
  const { session } = worker.getBackend() as unknown as { session: Session };
  await untilTrue(() => session.keepRule('removeOnFail').age !== undefined);
  async function failJob(): Promise<number> {
    await queue.add('job', {});
    await (await worker.getNextJob('token')).moveToFailed(new Error('no'), 'token', false);
    return queue.getFailedCount();
  }
  async function sweep(options = {}, through: QueueCall = call): Promise<number> {
    await new RetentionSweep(options).run(through, queue.qualifiedName);
    return queue.getFailedCount();
  }
  return { call, session, failJob, sweep };
}

describe.each(['dir', 'url', 'postgres'] as const)('the age of finished jobs, with %s', (kind) => {
  it('ignores a jump of the clock until it is corrected, while the count still applies', async () => {
    const { session, failJob, sweep } = await open(kind, 0);
    setClockAhead(8 * DAY_MS);
    expect([await sweep(), await sweep({ trustsClock: true }), await failJob(), await failJob()]).toEqual([3, 3, 4, 4]);
    expect(processLogger.warn).toHaveBeenCalledWith(expect.stringContaining('a clock may be ahead'));
    setClockAhead(0);
    expect(session.keepRule('removeOnFail').age).toBeLessThan(RULES.removeOnFail.age + 60);
  });

  it("ignores a jump of only the store's clock", async () => {
    const { call, sweep } = await open(kind, 0);
    const ahead: QueueCall = (name, queue, ...args) => {
      setClockAhead(8 * DAY_MS);
      return call(name, queue, ...args).finally(() => setClockAhead(0));
    };
    expect(await sweep({}, ahead)).toBe(3);
  });

  it('ignores a long gap before startup, unless an operator runs the retention', async () => {
    const { failJob, sweep } = await open(kind, 8 * DAY_MS);
    expect([await sweep(), await failJob(), await sweep(), await sweep({ trustsClock: true })]).toEqual([3, 4, 4, 1]);
  });
});

describe.each(['dir', 'url', 'postgres'] as const)('the id of a job that the guard keeps, with %s', (kind) => {
  /** Its producer has no options. The flow `import` has completed, and so has `report`. */
  async function afterGap(gapMs: number, ofReport: object = {}) {
    const connect = await newStore(kind);
    const [queue, flows] = [keep(new Queue('mail', connect())), keep(new FlowProducer(connect()))];
    const { call } = (queue.getBackend() as unknown as { session: Session }).session;
    const node = (jobId: string) => ({ name: 'job', queueName: 'mail', opts: { jobId } });
    const addFlow = () => flows.add({ ...node('import'), children: [node('part')] });
    await addFlow();
    await queue.add('job', { text: 'x'.repeat(1_000) }, { jobId: 'report', ...ofReport });
    const worker = keep(new Worker('mail', null, connect()));
    for (let count = 0; count < 3; count += 1) {
      const job = await worker.getNextJob('token');
      await job.log('old');
      const finish = { id: job.id, token: 'token', finishedOn: Date.now() - gapMs, keep: {} };
      await call('complete', queue.qualifiedName, finish as never, '1');
    }
    await worker.close();
    await call('setRetention', queue.qualifiedName, { completed: { age: 3_600 }, failed: {} });
    const add = async (jobId: string, options = {}) => (await queue.add('job', {}, { jobId, ...options })).getState();
    return { queue, call, add, addFlow };
  }

  it('is free, and the other jobs stay', async () => {
    const { queue, add } = await afterGap(3 * DAY_MS);
    expect([await add('report'), await add('report')]).toEqual(['waiting', 'waiting']);
    expect(await queue.getJobCounts('waiting', 'completed')).toEqual({ waiting: 1, completed: 2 });
    expect((await queue.getJobLogs('report')).logs).toEqual([]);
  });

  it('is free for all jobs of a flow', async () => {
    const { queue, addFlow } = await afterGap(3 * DAY_MS);
    await addFlow();
    expect([await queue.getJobState('import'), await queue.getJobState('part')]).toEqual([
      'waiting-children',
      'waiting',
    ]);
    expect(await (await queue.getJob('import')).getDependenciesCount()).toMatchObject({ processed: 0, unprocessed: 1 });
  });

  it('stays taken if the sweep would not remove the job, or the clock has jumped', async () => {
    const { queue, call, add } = await afterGap(3 * DAY_MS);
    const states = [];
    for (const completed of [{ count: 5 }, { age: 4 * 86_400 }]) {
      await call('setRetention', queue.qualifiedName, { completed, failed: {} });
      states.push(await add('report'));
    }
    setClockAhead(2 * DAY_MS);
    states.push(await add('report'));
    setClockAhead(0);
    await call('setRetention', queue.qualifiedName, { completed: { age: 1, sparedUntil: Date.now() }, failed: {} });
    states.push(await add('report'));
    expect(states).toEqual(Array(4).fill('completed'));
  });

  it("follows the old job's own option, and not the new job's", async () => {
    const { add } = await afterGap(3 * DAY_MS, { removeOnComplete: false });
    expect([await add('report'), await add('import', { removeOnComplete: false })]).toEqual(['completed', 'waiting']);
  });
});

it("counts the age of a queue's recent jobs, although another queue has a gap", async () => {
  const connect = await newStore('dir');
  const queues = [keep(new Queue('mail', connect())), keep(new Queue('pdf', connect()))];
  const { call } = (queues[0].getBackend() as unknown as { session: Session }).session;
  for (const [index, queue] of queues.entries()) {
    await queue.add('job', {});
    const worker = keep(new Worker(queue.name, null, connect()));
    const { id } = await worker.getNextJob('token');
    await worker.close();
    const finish = { id, token: 'token', finishedOn: Date.now() - [3 * DAY_MS, 2_000_000][index], keep: {} };
    await call('complete', queue.qualifiedName, finish as never, '1');
    await call('setRetention', queue.qualifiedName, { completed: { age: 1_800 }, failed: {} });
  }
  await new RetentionSweep().run(call);
  expect(await Promise.all(queues.map((queue) => queue.getCompletedCount()))).toEqual([1, 0]);
});

// This comes last, because it ends the first hour of the process.
it('counts a long gap before startup after an hour', async () => {
  const { sweep } = await open('dir', 8 * DAY_MS);
  jest.spyOn(os, 'uptime').mockImplementation(() => realUptime() + 3_660);
  setClockAhead(3_660_000);
  expect(await sweep()).toBe(0);
});
