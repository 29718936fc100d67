import { describe, expect, it } from '@jest/globals';
import { ControlFixture } from '../../../../test/support/dispatcher-control.js';
import { Gate } from '../../../../test/support/gate.js';
import { ack, answer, status } from '../../../../test/support/test-consumer.js';
import { until } from '../../../../test/support/until.js';

const HOUR_MS = 3_600_000;

describe('the view of a dispatcher', () => {
  const fixture = new ControlFixture();

  async function startPaused() {
    await (await fixture.start()).service.pause('billing');
    return await fixture.restart();
  }

  it('has its settings, and its lag in messages and as an age', async () => {
    const { service } = await startPaused();
    const now = Date.now();
    fixture.store('order.a', now - HOUR_MS, now, now);
    fixture.store('order.b', now - 2 * HOUR_MS);
    fixture.store('news', 1);
    const [view] = await service.all();
    expect(view).toMatchObject({
      name: 'billing',
      source: 'code',
      settings: { host: fixture.consumer.url, patterns: ['order.**'], start: 'first', timeoutMs: 30_000 },
      lag: 4,
      topicCount: 2,
      stuckTopics: 0,
    });
    expect(Math.floor((view?.oldestAgeMs ?? 0) / HOUR_MS)).toBe(2);
    await service.seek('billing', { topic: 'order.b', to: 'end' });
    expect(Math.floor((await service.get('billing')).oldestAgeMs / HOUR_MS)).toBe(1);
  });

  it("shows why a topic is stuck, never logs the consumer's words, and drops them after success", async () => {
    const body = JSON.stringify({ acknowledgement: 'NACK', reason: 'no customer Lovelace', more: 'é'.repeat(5000) });
    fixture.respond = (_message, response) => answer(response, 200, body);
    const broker = await fixture.start();
    await broker.publish('order.a', 2, 'customer-7');
    await broker.settled();
    const detail = await broker.service.get('billing');
    expect(detail).toMatchObject({
      stuckTopics: 1,
      counters: { nacked: 1 },
      lastProblem: { topic: 'order.a', reason: 'attempt 1: NACK, resend 1 of 3 follows: no customer Lovelace' },
      topics: { items: [{ state: 'backingOff', stuck: [{ key: 'customer-7', offset: 0, attempts: 1 }] }] },
    });
    expect(detail.topics.items[0]?.stuck[0]?.nextTryAt).toBeGreaterThan(Date.now());
    const excerpt = detail.lastProblem?.answer?.body ?? '';
    expect(body.startsWith(excerpt)).toBe(true);
    expect([511, 512]).toContain(Buffer.byteLength(excerpt));
    expect(broker.logged.filter((line) => line.includes('Lovelace'))).toEqual([]);

    fixture.respond = ack;
    await broker.service.retry('billing', {});
    await until(async () => (await broker.service.get('billing')).lag === 0);
    const recovered = await broker.service.get('billing');
    expect(recovered).toMatchObject({ stuckTopics: 0, lastProblem: undefined, counters: { delivered: 2 } });
    expect(recovered.topics.items).toMatchObject([{ stuck: [], lastProblem: { answer: undefined } }]);
  });

  it('keeps one copy of a response that many topics got', async () => {
    fixture.respond = status(503);
    fixture.store('order.a', 1);
    fixture.store('order.b', 1);
    const { registry } = await fixture.start();
    const [a, b] = registry.get('billing')?.currentRun?.workers.values() ?? [];
    expect(a?.status.problem?.response).toMatchObject({ status: 503, body: 'no' });
    expect(a?.status.problem?.response).toBe(b?.status.problem?.response);
  });

  it('pages its topics, stuck ones first and then by lag', async () => {
    fixture.respond = status(503);
    fixture.store('order.stuck', 1);
    const { service } = await fixture.start();
    await service.pause('billing');
    fixture.store('order.a', 1, 1);
    fixture.store('order.b', 1, 1, 1);
    const first = (await service.get('billing', { limit: 2 })).topics;
    const second = (await service.get('billing', { limit: 2, cursor: first.next ?? '' })).topics;
    expect([...first.items, ...second.items].map(({ topic }) => topic)).toEqual(['order.stuck', 'order.b', 'order.a']);
    expect(second.next).toBeNull();
    await expect(service.get('billing', { cursor: 'x' })).rejects.toMatchObject({ status: 400, field: 'cursor' });
  });

  it('reads a head once, a few at a time, and lets other work run meanwhile', async () => {
    const { service } = await startPaused();
    for (let number = 0; number < 200; number += 1) fixture.store(`order.${number}`, 1);
    let reads = 0;
    let readsBeforeOtherWork: number | undefined;
    fixture.engine.faults.read = () => {
      reads += 1;
      if (reads === 1) setImmediate(() => (readsBeforeOtherWork = reads));
    };
    await until(async () =>
      (await service.get('billing', { limit: 200 })).topics.items.every((t) => t.oldestAgeMs > 0),
    );
    await service.all();
    expect(reads).toBe(200);
    expect(readsBeforeOtherWork).toBeLessThanOrEqual(32);
  });

  it('is returned without the ages if the disk hangs', async () => {
    const { service } = await startPaused();
    const gate = new Gate();
    for (let number = 0; number < 20; number += 1) fixture.store(`order.${number}`, 1);
    let reads = 0;
    fixture.engine.faults.read = () => {
      reads += 1;
      return gate.opened;
    };
    expect(await Promise.all([service.all(), service.all()])).toMatchObject([
      [{ lag: 20, oldestAgeMs: 0 }],
      [{ lag: 20 }],
    ]);
    expect(reads).toBe(4);
    gate.open();
  });
});
