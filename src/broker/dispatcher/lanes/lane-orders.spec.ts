import { setImmediate } from 'node:timers/promises';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { Gate } from '../../../../test/support/gate.js';
import { MemoryEngine } from '../../../../test/support/memory-engine.js';
import { keyed, REPLIES, ScriptedDispatcher, type Script } from '../../../../test/support/scripted-dispatcher.js';
import type { DispatcherOptions } from '../dispatcher.js';
import { NO_ORDERS, type Orders } from '../orders.js';

const PAUSED: Orders = { ...NO_ORDERS, isPaused: true };
const skipping = (offset: number, orders = NO_ORDERS): Orders => ({ ...orders, skips: new Map([['t', offset]]) });
const seeking = (offset: number): Orders => ({ ...PAUSED, move: { id: 'seek', offsets: new Map([['t', offset]]) } });
const failsBad: Script = ({ key }) => (key === 'bad' ? REPLIES.busy : REPLIES.ack);

describe('orders for lanes during a failure', () => {
  let engine: MemoryEngine;
  let running: ScriptedDispatcher | undefined;

  beforeAll(() => Logger.overrideLogger(false));
  beforeEach(() => {
    engine = new MemoryEngine();
  });
  afterEach(() => running?.dispatcher.stop());

  async function start(script?: Script, orders = NO_ORDERS, options: DispatcherOptions = {}) {
    await engine.open();
    running = new ScriptedDispatcher(engine, { order: 'key', ...options }, script);
    await follow(orders);
    return running;
  }

  async function stop(): Promise<void> {
    await running?.dispatcher.stop();
    engine = engine.restarted();
  }

  async function follow(orders: Orders): Promise<void> {
    running?.run.follow(orders);
    await running?.settle();
  }

  function breakReadsOf(broken: number): void {
    engine.faults.read = (_topic, offset) => (offset === broken ? Promise.reject(new Error('EIO')) : undefined);
  }

  const log = () => engine.logs.get('t')!;

  it('waits for the attempt in flight at a pause, after it lost a claim during a backoff', async () => {
    engine.withTopic('t', keyed(['bad']));
    const scripted = await start(failsBad);
    const gate = new Gate();
    scripted.script = () => gate.opened.then(() => REPLIES.ack);
    engine.revoke('d', 't');
    while (scripted.attempts.length < 2) await setImmediate();
    scripted.run.follow(PAUSED);
    const inFlightAtPause = scripted.run.paused().then(() => scripted.run.inFlight);
    await scripted.settle();
    gate.open();
    expect(await inFlightAtPause).toBe(0);
  });

  it('skips without waiting for a permit', async () => {
    engine.withTopic('t', keyed(['bad', 'slow', 'a']));
    const gate = new Gate();
    const script: Script = (attempt) =>
      attempt.offset === 1 ? gate.opened.then(() => REPLIES.ack) : failsBad(attempt);
    const scripted = await start(script, NO_ORDERS, { concurrency: 1 });
    await follow(skipping(0));
    const deadLetters = [...scripted.deadLetters];
    gate.open();
    await scripted.settle();
    expect([scripted.offsets, deadLetters]).toMatchObject([[0, 1, 2], [{ offset: 0 }]]);
  });

  it('does not send a message whose skip was recorded before the start', async () => {
    engine.withTopic('t', keyed(['a', 'a']));
    const scripted = await start(undefined, skipping(0));
    expect([scripted.offsets, scripted.deadLetters]).toMatchObject([[1], [{ offset: 0 }]]);
  });

  it('skips the first remaining message while paused, after a trim', async () => {
    engine.withTopic('t', keyed(['a', 'a', 'a']));
    const scripted = await start(undefined, PAUSED);
    await log().trim(2);
    await follow(skipping(2, PAUSED));
    expect(scripted.deadLetters).toMatchObject([{ offset: 2 }]);
  });

  it.each([NO_ORDERS, PAUSED])(
    'skips a message that waits behind a deleted one (paused: $isPaused)',
    async (orders) => {
      engine.withTopic('t', keyed(['bad', 'bad', 'bad']));
      const scripted = await start(failsBad);
      await follow(orders);
      await log().trim(2);
      expect(scripted.run.workers.get('t')?.hasFinished(2)).toBe(false);
      await follow(skipping(2, orders));
      expect([scripted.deadLetters, scripted.run.counters.lostToRetention]).toMatchObject([[{ offset: 2 }], 2]);
    },
  );

  it('does not report a message as finished while its key still searches for it', async () => {
    engine.withTopic('t', keyed(['bad', 'bad', 'a']));
    await start(failsBad);
    await stop();
    breakReadsOf(1);
    const scripted = await start();
    expect([scripted.offsets, scripted.run.workers.get('t')?.hasFinished(1)]).toEqual([[0], false]);
  });

  it('seeks past a message that it cannot read for a skip', async () => {
    engine.withTopic('t', keyed(['a', 'b']));
    breakReadsOf(0);
    const scripted = await start(undefined, skipping(0, PAUSED));
    await follow(seeking(1));
    expect([scripted.run.hasMoved('t'), log().load('d')]).toEqual([true, { nextOffset: 1 }]);
  });

  it('seeks past a head that it cannot read after a restart', async () => {
    engine.withTopic('t', keyed(['bad', 'a', 'b']));
    await start(failsBad);
    await stop();
    breakReadsOf(0);
    const scripted = await start();
    await follow(seeking(3));
    expect([scripted.run.hasMoved('t'), log().load('d')]).toEqual([true, { nextOffset: 3 }]);
  });

  it('delivers the messages before an unreadable one without a backoff for each', async () => {
    engine.withTopic('t', keyed(['a', 'a', 'a']));
    const gate = new Gate();
    const scripted = await start(() => gate.opened.then(() => REPLIES.ack));
    breakReadsOf(3);
    await log().append(keyed(['b']));
    await scripted.settle();
    gate.open();
    await scripted.settle();
    expect(scripted.offsets).toEqual([0, 1, 2]);
  });
});
