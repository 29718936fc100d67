import { setImmediate } from 'node:timers/promises';
import { afterEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '../../../../test/support/manual-clock.js';
import { newCounters } from '../../dispatcher/index.js';
import { MAX_DISPATCHERS, type Reading, Sampler } from './sampler.js';

let sampler: Sampler;
afterEach(() => sampler.stop());

const dispatcher = (name: string, n: number) => ({
  name,
  lag: n,
  counters: { ...newCounters(), delivered: n, nacked: 1, improper: 2 },
});

async function started(read: () => Promise<Reading>): Promise<ManualClock> {
  const clock = new ManualClock();
  sampler = new Sampler(read, clock);
  sampler.start();
  await setImmediate();
  return clock;
}

async function pass(clock: ManualClock, rounds: number): Promise<void> {
  for (let round = 0; round < rounds; round += 1) {
    clock.advance(clock.asked.at(-1) as number);
    await setImmediate();
  }
}

describe('the history', () => {
  it('keeps 15 minutes of totals, for the broker and for each dispatcher', async () => {
    let n = 0;
    const clock = await started(async () => ({
      published: ++n,
      dispatchers: [dispatcher('a', n), dispatcher('b', 1)],
    }));
    await pass(clock, 199);
    const samples = sampler.samples();
    expect([samples.length, samples[0]?.published]).toEqual([180, 21]);
    const last = { at: clock.now(), published: 200, deadLettered: 0 };
    expect(samples.at(-1)).toEqual({ ...last, delivered: 201, failed: 6, lag: 201 });
    expect(sampler.samples('b').at(-1)).toEqual({ ...last, delivered: 1, failed: 3, lag: 1 });
    expect(sampler.samples('unknown')).toEqual([]);
  });

  it('keeps a limited number of dispatchers, and sums up all', async () => {
    const dispatchers = Array.from({ length: MAX_DISPATCHERS + 1 }, (_, n) => dispatcher(`d${n}`, 1));
    await started(async () => ({ published: 0, dispatchers }));
    expect(sampler.samples()).toMatchObject([{ lag: MAX_DISPATCHERS + 1 }]);
    expect(sampler.samples(`d${MAX_DISPATCHERS}`)).toEqual([]);
  });

  it('continues after a failed reading', async () => {
    let n = 0;
    const clock = await started(async () =>
      ++n === 2 ? Promise.reject(new Error('down')) : { published: n, dispatchers: [] },
    );
    await pass(clock, 2);
    expect(sampler.samples().map(({ published }) => published)).toEqual([1, 3]);
  });

  it('samples less often while readings are slow, but not after one stall', async () => {
    const durations = [1, 3000, 1, 200, 200];
    const clock = new ManualClock();
    let workedMs = 0;
    const read = async (): Promise<Reading> => {
      workedMs += durations.shift() ?? 0;
      return { published: 0, dispatchers: [] };
    };
    sampler = new Sampler(read, {
      now: () => clock.now(),
      monotonicMs: () => clock.monotonicMs() + workedMs,
      sleep: (ms, signal) => clock.sleep(ms, signal),
    });
    sampler.start();
    await setImmediate();
    await pass(clock, 4);
    expect(clock.asked).toEqual([5000, 5000, 5000, 5000, 20_000]);
  });
});
