import { describe, expect, it } from '@jest/globals';
import { ControlFixture } from '../../../../test/support/dispatcher-control.js';
import { Gate } from '../../../../test/support/gate.js';
import { keyed } from '../../../../test/support/scripted-dispatcher.js';
import { ack, choose, status } from '../../../../test/support/test-consumer.js';
import { until } from '../../../../test/support/until.js';

describe('operators and a dispatcher with lanes', () => {
  const fixture = new ControlFixture();
  const byKey = () => ({ dispatchers: [fixture.definition({ order: 'key' })] });

  /** The keys `x` and `y` are stuck at the offsets 0 and 2. */
  async function startStuck() {
    fixture.engine.withTopic('order.a', keyed(['x', 'a', 'y', 'y', 'x', 'a']));
    fixture.respond = choose(({ offset }) => (offset === 0 || offset === 2 ? status(500 + offset) : ack));
    const broker = await fixture.start(byKey());
    await until(async () => (await broker.service.get('billing')).counters.delivered === 2);
    await broker.settled();
    fixture.consumer.received.length = 0;
    return broker;
  }

  it('shows each stuck key with its own problem, and counts only unfinished messages as lag', async () => {
    const { service } = await startStuck();
    const stuck = [
      { key: 'x', offset: 0, attempts: 1, problem: { answer: { status: 500 } } },
      { key: 'y', offset: 2, attempts: 1, problem: { answer: { status: 502 } } },
    ];
    expect(await service.get('billing')).toMatchObject({
      lag: 4,
      stuckTopics: 1,
      topics: { items: [{ state: 'backingOff', nextOffset: 0, stuck }] },
    });
  });

  it('skips the head of any key, and leaves the backoff of the others alone', async () => {
    const broker = await startStuck();
    await expect(broker.service.skip('billing', { topic: 'order.a', offset: 3 })).rejects.toThrow('listed as stuck');
    await broker.service.skip('billing', { topic: 'order.a', offset: 2 });
    await broker.settled();
    expect([fixture.sent, fixture.deadLetters]).toMatchObject([['order.a 3'], [{ offset: 2, attempts: 1 }]]);
    await expect(broker.service.skip('billing', { topic: 'order.a', offset: 2 })).rejects.toThrow('only the next');
  });

  it('skips while paused, also a message that it has not read yet', async () => {
    const broker = await fixture.start(byKey());
    await broker.service.pause('billing');
    await broker.publish('order.a', 3, 'k');
    for (const offset of [0, 1]) await broker.service.skip('billing', { topic: 'order.a', offset });
    await broker.service.resume('billing');
    await broker.settled();
    expect([fixture.sent, fixture.deadLetters]).toMatchObject([['order.a 2'], [{ offset: 0 }, { offset: 1 }]]);
  });

  it('retries every stuck key', async () => {
    const broker = await startStuck();
    fixture.respond = ack;
    await broker.service.retry('billing');
    await until(async () => (await broker.checkpoints('billing'))['order.a'] === 6);
    expect(fixture.consumer.offsets.toSorted()).toEqual([0, 2, 3, 4]);
  });

  it('finishes a pause when the attempts in flight are committed', async () => {
    const gate = new Gate();
    fixture.respond = (message, response) => void gate.opened.then(() => ack(message, response));
    const broker = await fixture.start(byKey());
    await broker.publish('order.a', 40);
    await until(() => fixture.sent.length === 16);
    const paused = broker.service.pause('billing');
    await until(() => broker.registry.get('billing')?.isPaused === true);
    gate.open();
    await paused;
    expect([fixture.sent.length, await broker.checkpoints('billing')]).toEqual([16, { 'order.a': 16 }]);
  });

  it('forgets what was finished when it seeks, even to the checkpoint itself', async () => {
    const { service } = await startStuck();
    await service.pause('billing');
    await service.seek('billing', { to: 'first' });
    fixture.respond = ack;
    const restarted = await fixture.restart(byKey());
    await restarted.service.resume('billing');
    await restarted.settled();
    expect(fixture.consumer.offsets.toSorted()).toEqual([0, 1, 2, 3, 4, 5]);
  });

  it('hands its progress over to another node', async () => {
    await startStuck();
    const two = await fixture.start(byKey(), fixture.engine.peer());
    fixture.respond = ack;
    fixture.engine.revoke('billing', 'order.a');
    await until(() => two.registry.get('billing')?.subscriptions[0]?.state === 'backingOff');
    await two.service.retry('billing', {});
    await until(async () => (await two.checkpoints('billing'))['order.a'] === 6);
    expect(fixture.consumer.offsets.toSorted()).toEqual([0, 2, 3, 4]);
  });
});
