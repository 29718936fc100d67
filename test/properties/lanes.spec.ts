import { setImmediate } from 'node:timers/promises';
import { beforeAll, describe, expect, it } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { decodeLaneState, encodeLaneState, headsFit } from '../../src/broker/dispatcher/lanes/lane-state.js';
import { LaneTable, type Lane } from '../../src/broker/dispatcher/lanes/lane-table.js';
import { NO_DIRECTIVES } from '../../src/broker/dispatcher/directives.js';
import { RetryJournal } from '../../src/broker/dispatcher/retries/retry-journal.js';
import { CHECKPOINT_STATE_MAX_BYTES, type Checkpoint } from '../../src/foundation/core/index.js';
import { seededRandom, type Random } from '../crash/seeded-random.js';
import * as fc from '../support/fast-check.js';
import { expectKeyOrder } from '../support/key-order.js';
import { MemoryEngine } from '../support/memory-engine.js';
import { keyed, REPLIES, ScriptedDispatcher } from '../support/scripted-dispatcher.js';

const seeds = (count: number): number[] => Array.from({ length: count }, (_, index) => fc.SEED * 1000 + index);
const below = (random: Random, limit: number): number => Math.floor(random() * limit);

/** Some keys are much more frequent than others, and some messages have none. */
function randomKeys(random: Random, count: number): (string | undefined)[] {
  const kinds = 1 + below(random, 12);
  return Array.from({ length: count }, () => (random() < 0.05 ? undefined : `k${Math.floor(random() ** 2 * kinds)}`));
}

beforeAll(() => Logger.overrideLogger(false));

describe('the state of lanes', () => {
  it('fits a checkpoint whenever its heads are admitted, and decodes to itself', async () => {
    const heads = fc.record({ count: fc.integer({ min: 1, max: 2048 }), bits: fc.integer({ min: 0, max: 38 }) });
    const property = fc.property(heads, fc.nat(), fc.boolean(), ({ count, bits }, from, isFinished) => {
      const step = 2 ** bits;
      fc.pre(headsFit(count, count * step));
      const all = Array.from({ length: count }, (_, index) => ({ offset: from + index * step, isFinished }));
      const original = { next: from + count * step, unfinished: count * step, lastChecksum: 2 ** 32 - 1, heads: all };
      const state = encodeLaneState('key', original);
      expect(state.length).toBeLessThanOrEqual(CHECKPOINT_STATE_MAX_BYTES);
      expect(decodeLaneState('key', { nextOffset: from, state })).toEqual(original);
    });
    await fc.assert(property, { numRuns: 200 });
  });

  it('decodes any bytes to nothing, or to ascending heads from the checkpoint to the scan position', async () => {
    const property = fc.property(fc.uint8Array({ max: 200, maxLength: 9 }), (bytes) => {
      const state = decodeLaneState('key', { nextOffset: 7, state: Buffer.from([1, ...bytes]) });
      const offsets = [...(state?.heads.map(({ offset }) => offset) ?? [7]), state?.next ?? 8];
      return offsets[0] === 7 && offsets.every((offset, index) => index === 0 || offset > offsets[index - 1]!);
    });
    await fc.assert(property, { numRuns: 5000 });
  });
});

describe('a lane table with little memory', () => {
  it('hands out each message once and in order of its key, and restores exactly the unfinished ones', () => {
    for (const seed of seeds(60)) {
      const random = seededRandom(seed);
      const keys = randomKeys(random, 400);
      const free = below(random, 60);
      const options = { order: 'key', window: 2 + below(random, 14), budget: { free }, onLost: () => {} } as const;
      let table = new LaneTable(options, 0);
      let taken: Lane[] = [];
      let stored: Checkpoint = { nextOffset: 0 };
      let [finished, durable] = [new Set<number>(), new Set<number>()];
      for (let step = 0; stored.nextOffset < keys.length; step += 1) {
        if (step > 100_000) throw new Error(`seed ${seed} does not finish`);
        const [choice, from] = [random(), table.searchFrom];
        if (choice < 0.2) {
          for (let count = 0; count < 30 && table.next < keys.length && !table.isFull; count += 1)
            table.scan(keys[table.next]);
        } else if (choice < 0.35 && from !== undefined) {
          table.rescan(from, keys.slice(from, Math.min(table.next, from + 1 + below(random, 80))), 0);
        } else if (choice < 0.6) {
          const lane = table.take();
          if (lane === undefined) continue;
          const { head, key } = lane;
          const first = key === undefined ? head : keys.findIndex((each, at) => each === key && !durable.has(at));
          if (head !== first || finished.has(head)) throw new Error(`seed ${seed}: ${head} instead of ${first}`);
          taken.push(lane);
        } else if (choice < 0.85) {
          const lane = taken[below(random, taken.length)];
          if (lane !== undefined) table.finish(lane);
          if (lane !== undefined) finished.add(lane.head);
        } else if (choice < 0.995) {
          const { finishedAhead, ...checkpoint } = table.snapshot();
          if (checkpoint.nextOffset + finishedAhead !== finished.size) throw new Error(`seed ${seed}: wrong lag`);
          [stored, durable] = [checkpoint, new Set(finished)];
          for (const lane of taken.splice(0)) table.release(lane);
        } else {
          table.dispose();
          const state = decodeLaneState('key', stored);
          const headKeys = state?.heads.map(({ offset }) => keys[offset]) ?? [];
          table = state ? LaneTable.restore(options, state, headKeys) : new LaneTable(options, stored.nextOffset);
          [taken, finished] = [[], new Set(durable)];
        }
      }
      expect({ seed, count: durable.size, ...options.budget }).toEqual({ seed, count: keys.length, free });
    }
  });
});

describe('a dispatcher with lanes', () => {
  it.each(seeds(20))('loses nothing and keeps each key in order under faults and crashes (seed %i)', async (seed) => {
    const random = seededRandom(seed);
    const order = seed % 5 === 0 ? 'none' : 'key';
    const keys = randomKeys(random, 300);
    const concurrency = 1 + below(random, 8);
    const options = {
      order,
      concurrency,
      window: concurrency + below(random, 10),
      maxResends: 1000,
      compactBytes: 4096,
    } as const;
    const payloads = keyed(keys);
    const received: number[] = [];
    const acknowledged = new Set<number>();
    const pause = async (): Promise<void> => {
      for (let turns = below(random, 4); turns > 0; turns -= 1) await setImmediate();
    };
    const mayFail = async (): Promise<void> => {
      await pause();
      if (random() < 0.03) throw new Error('EIO');
    };

    let engine = new MemoryEngine();
    engine.withTopic('t', payloads.slice(0, 150));
    while ((engine.logs.get('t')?.positions.get('d') ?? 0) < keys.length) {
      await engine.open();
      Object.assign(engine.faults, { read: mayFail, commit: mayFail });
      const log = engine.logs.get('t')!;
      const earlier = new Set(acknowledged);
      const repeats = new Set<number>();
      let isAlive = true;
      const scripted = new ScriptedDispatcher(engine, options, async ({ offset }) => {
        if (isAlive) received.push(offset);
        if (isAlive && earlier.has(offset)) repeats.add(offset);
        await pause();
        const reply = [REPLIES.nack, REPLIES.busy, REPLIES.down][below(random, seed % 2 === 0 ? 25 : 6)] ?? REPLIES.ack;
        if (isAlive && reply === REPLIES.ack) acknowledged.add(offset);
        return reply;
      });
      for (let turns = below(random, 400); turns > 0; turns -= 1) {
        await setImmediate();
        if (random() < 0.1) scripted.clock.advanceToNext();
        if (random() < 0.03) scripted.run.follow({ ...NO_DIRECTIVES, isPaused: random() < 0.3 });
        if (random() < 0.05 && log.nextOffset < keys.length)
          await log.append(payloads.slice(log.nextOffset, log.nextOffset + 5));
      }
      // The crash: what the old process still does reaches neither the consumer nor the new engine.
      isAlive = false;
      engine = engine.restarted();
      await scripted.stop();
      const isStoredAsFinished = await storedProgress(engine, keys, order);
      expect(scripted.maxInFlight).toBeLessThanOrEqual(concurrency);
      const lostVerdicts = [...acknowledged].filter((offset) => !isStoredAsFinished(offset));
      expect(lostVerdicts.length).toBeLessThanOrEqual(concurrency);
      for (const offset of lostVerdicts) acknowledged.delete(offset);
      expect([...keys.keys()].filter((at) => isStoredAsFinished(at) !== acknowledged.has(at))).toEqual([]);
      expect([...repeats]).toEqual([]);
    }
    expectKeyOrder(order === 'key' ? keys : keys.map(() => undefined), received);
  });
});

/** What the stored checkpoint and `@retry` say of each message. */
async function storedProgress(engine: MemoryEngine, keys: (string | undefined)[], order: 'key' | 'none') {
  const checkpoint = engine.logs.get('t')!.load('d');
  const state = decodeLaneState(order, checkpoint);
  if (state === undefined) return (offset: number) => offset < checkpoint.nextOffset;
  const retries = new RetryJournal(engine);
  await retries.sync();
  const noted = state.extension?.parked ? [...retries.offsetsOf('d/t')] : [];
  const heads = [...state.heads, ...noted.map((offset) => ({ offset, isFinished: false }))];
  return (offset: number): boolean => {
    const isSameLane = (head: number): boolean =>
      order === 'key' && keys[head] !== undefined && keys[head] === keys[offset];
    const holds = (head: { offset: number; isFinished: boolean }): boolean =>
      head.offset === offset ? !head.isFinished : head.offset < offset && isSameLane(head.offset);
    return offset < state.next && !heads.some(holds);
  };
}
