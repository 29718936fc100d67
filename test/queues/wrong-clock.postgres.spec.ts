import os from 'node:os';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { Queue, Worker } from 'bullmq';
import type { Session } from '../../src/bullmq/session.js';
import { processLogger } from '../../src/common/telemetry/index.js';
import { type QueueCall, RetentionSweep } from '../../src/queues/model/index.js';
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

// This comes last, because it ends the first hour of the process.
it('counts a long gap before startup after an hour', async () => {
  const { sweep } = await open('dir', 8 * DAY_MS);
  jest.spyOn(os, 'uptime').mockImplementation(() => realUptime() + 3_660);
  setClockAhead(3_660_000);
  expect(await sweep()).toBe(0);
});
