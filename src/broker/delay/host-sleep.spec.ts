import os from 'node:os';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { DelayNode } from '../../../test/support/delay-node.js';
import { MemoryEngine } from '../../../test/support/memory-engine.js';
import { until } from '../../../test/support/until.js';
import { systemClock } from '../../common/async/index.js';
import { delayStartOf, jumpBetween } from '../../producer/timing.js';

const HOUR_MS = 3_600_000;
let node: DelayNode;

/** The monotonic clock and the timers stay as they are. */
function skip(wallMs: number, uptimeMs: number): void {
  const [now, uptime] = [Date.now, os.uptime];
  jest.spyOn(Date, 'now').mockImplementation(() => now() + wallMs);
  jest.spyOn(os, 'uptime').mockImplementation(() => uptime() + uptimeMs / 1000);
}

const hoursLeft = async () =>
  (await node.delays.list()).items.map(({ deliverAt }) => Math.round((deliverAt - Date.now()) / HOUR_MS));

beforeEach(async () => {
  Logger.overrideLogger(false);
  node = await DelayNode.start(new MemoryEngine(), systemClock);
  await node.hold('a', HOUR_MS);
  await node.hold('b', 10 * HOUR_MS);
  await node.delays.settled();
});
afterEach(async () => {
  await node.stop();
  jest.restoreAllMocks();
});

describe('eight hours', () => {
  it('in which the host sleeps count towards a delay, in the broker and in a producer', async () => {
    const start = delayStartOf(systemClock);
    skip(8 * HOUR_MS, 8 * HOUR_MS);
    await until(async () => (await node.messages()).length > 0);
    expect([await node.released(), await hoursLeft()]).toEqual([['a'], [2]]);
    expect(jumpBetween(start, delayStartOf(systemClock))).toBe(0);
  });

  it('by which the clock is set forward do not', async () => {
    skip(8 * HOUR_MS, 0);
    expect([await node.released(), await hoursLeft()]).toEqual([[], [1, 10]]);
  });
});
