import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { type Caller, outcomeOf, QUEUES, RandomCalls, stateOf } from '../queues/support/random-calls.js';
import { dump, newJob, replayOf, ScriptedLog, TestStore } from '../queues/support/store-fixture.js';
import { TinyIndex } from '../queues/support/tiny-index.js';

/** `MMMQ_CRASH_SEED` sets the first seed, and `MMMQ_QUEUE_RUNS` the number of seeds. */
const FIRST_SEED = Number(process.env['MMMQ_CRASH_SEED'] ?? 1);
const SEEDS = Array.from({ length: Number(process.env['MMMQ_QUEUE_RUNS'] ?? 6) }, (_, index) => FIRST_SEED + index);
const STEPS = 900;
const PLAIN_JOBS = Array.from({ length: 10 }, () => newJob('plain', '0'));

afterEach(() => void jest.restoreAllMocks());

async function positionsOf(caller: Caller): Promise<Map<string, unknown>> {
  return new Map(await Promise.all(QUEUES.map(async (queue) => [queue, await caller('lastEventId', queue)] as const)));
}

describe('a store with an index', () => {
  it.each(SEEDS)('answers every operation like one that has all rows in memory (seed %i)', async (seed) => {
    const calls = new RandomCalls(seed, seed % 2 === 0);
    const { dice } = calls;
    let now = 1_800_000_000_000;
    jest.spyOn(Date, 'now').mockImplementation(() => now);
    // With larger steps, a list mixes rows in memory, evicted rows and outdated ones for longer.
    const index = new TinyIndex([1, 12, 40][seed % 3]);
    const logs = [new ScriptedLog(), new ScriptedLog()];
    const open = () => Promise.all([TestStore.open(logs[0]), TestStore.open(logs[1], false, { index: index.options })]);
    let [plain, indexed] = await open();
    let evicted = 0;
    try {
      for (let step = 1; step <= STEPS; step += 1) {
        now += dice.oneIn(40) ? 50_000 : dice.below(15);
        // The random calls alone may leave few rows to the index.
        const call = step % 100 === 1 ? ['addJobs', QUEUES[0], PLAIN_JOBS] : calls.next();
        const results = [];
        for (const store of [plain, indexed]) {
          const caller = store.call as Caller;
          const positions = await positionsOf(caller);
          const learning: Caller = (...each) =>
            caller(...each).then((result) => (store === plain && calls.learn(call, result), result));
          let outcome = await outcomeOf(learning, call);
          // The stores keep the same events in different numbers of rows, so one may need more steps to delete them.
          while (call[0] === 'obliterate' && outcome === false && store.store.state.find(call[1]).jobs.size === 0)
            outcome = await outcomeOf(learning, call);
          const from = step % 23;
          const window = await caller('listIds', QUEUES[0], ['waiting', 'completed'], from, from + 2, step % 2 === 0);
          results.push({
            step,
            name: call[0],
            outcome,
            window,
            state: await stateOf(caller, positions, step % 150 === 0),
          });
        }
        expect(results[1]).toEqual(results[0]);
        evicted += indexed.store.state.find(QUEUES[0])?.jobs.evictedCount ?? 0;
        if (step % 200 === 0) await Promise.all([plain.store.compact(), indexed.store.compact()]);
        if (step % 130 !== 0) continue;
        expect(dump(indexed.store.state)).toEqual(dump(await replayOf(logs[1])));
        expect(indexed.logged).toEqual(plain.logged);
        await Promise.all([plain.close(), indexed.close()]);
        [plain, indexed] = await open();
      }
      expect(evicted / STEPS).toBeGreaterThan(10);
    } finally {
      await Promise.all([plain.close(), indexed.close()]);
    }
  });
});
