import { describe, expect, it, jest } from '@jest/globals';
import { Gate } from '../../../../test/support/gate.js';
import { MemoryCluster, type MemoryNode } from '../../../../test/support/memory-cluster.js';
import { MemoryEngine } from '../../../../test/support/memory-engine.js';
import { status } from '../../../../test/support/test-consumer.js';
import { until } from '../../../../test/support/until.js';
import { RetentionService } from './retention.service.js';
import { TrimLock } from './trim-lock.js';

const HOUR = 3_600_000;
const cluster = new MemoryCluster();
const retained = (policy: object, checkIntervalMs = HOUR) => ({
  broker: { retention: { policies: [{ patterns: ['**'], ...policy }], idGraceMs: 0, checkIntervalMs } },
});

function store(engine: MemoryEngine, ...agesMs: number[]) {
  const payloads = agesMs.map((ageMs) =>
    JSON.stringify({ topic: 'order.a', content: 1, timestamp: Date.now() - ageMs }),
  );
  return engine.withTopic('order.a', payloads.map(Buffer.from));
}

describe.each(['one node', 'two nodes'])('on %s, a trim that has found no holder', (nodes) => {
  it.each([
    ['seek', { topic: 'order.a', to: { offset: 0 } }, 400],
    ['replays', { topic: 'order.a', from: 0 }, 410],
  ])('does not let POST %s promise its messages', async (route, request, rejection) => {
    const engine = nodes === 'one node' ? new MemoryEngine() : cluster.engines[0];
    const a = await cluster.start(engine, retained({ delivered: true }));
    const b: MemoryNode = nodes === 'one node' ? a : await cluster.start(cluster.engines[1]);
    const log = store(engine, HOUR, HOUR, HOUR);
    const [trimming, gate] = [new Gate(), new Gate()];
    engine.faults.trim = (topic) => (topic === 'order.a' ? (trimming.open(), gate.opened) : undefined);
    await until(() => log.positions.get('billing') === 3);
    await b.call('POST dispatchers/billing/pause');
    const sweep = a.call('POST retention/run');
    await trimming.opened;
    const response = b.call(`POST dispatchers/billing/${route}`, request);
    await until(async () => (await b.get('audit')).items.length === 3);
    gate.open();
    await sweep;
    expect([(await response).status, log.firstOffset]).toEqual([rejection, 3]);
  });
});

describe('retention', () => {
  it('keeps what a replay on another node still needs', async () => {
    const [a, b] = await cluster.startBoth(retained({ delivered: true }));
    const log = store(a.engine, HOUR, HOUR, HOUR);
    await until(() => log.positions.get('billing') === 3);
    b.engine.control.lag();
    cluster.respond = status(500);
    await a.call('POST dispatchers/billing/replays', { topic: 'order.a', from: 1 });
    expect((await b.call('POST retention/run')).body).toMatchObject({ messages: 1, undelivered: 0 });
  });

  it('keeps what a dispatcher on another node has not delivered', async () => {
    cluster.respond = status(500);
    await cluster.start(cluster.engines[0]);
    const b = await cluster.start(cluster.engines[1], { ...retained({ maxAgeMs: 60_000 }), billing: null });
    store(b.engine, HOUR, HOUR);
    await until(() => cluster.consumer.received.length === 1);
    expect((await b.call('POST retention/run')).body).toMatchObject({ messages: 0 });
  });

  it('moves to another node with its role', async () => {
    const [a, b] = await cluster.startBoth({ ...retained({ maxAgeMs: 60_000 }), billing: null });
    await a.close();
    await until(async () => (await b.engine.nodes())[0]?.roles.includes('retention') === true);
    b.engine.revokeRole('retention');
    const log = store(b.engine, HOUR, HOUR, 0);
    await until(() => log.firstOffset === 2);
    expect(log.nextOffset).toBe(3);
  });

  it.each([
    { ages: [-1000 * HOUR, 3 * HOUR, 2 * HOUR, 0], first: 3 },
    { ages: [3 * HOUR, ...Array.from({ length: 5 }, () => -1000 * HOUR), 2 * HOUR, 0], first: 7 },
    { ages: [3 * HOUR, -1000 * HOUR, 0], first: 1 },
    { ages: [3 * HOUR, -1000 * HOUR], first: 1 },
  ])('takes a message from the future for as old as the next one (%#)', async ({ ages, first }) => {
    const node = await cluster.start(new MemoryEngine(), { ...retained({ maxAgeMs: HOUR }), billing: null });
    const log = store(node.engine, ...ages);
    await node.call('POST retention/run');
    expect(log.firstOffset).toBe(first);
  });
});

it('a shutdown during a sweep is no failure of a trim', async () => {
  const [a] = await cluster.startBoth({ ...retained({ maxAgeMs: 60_000 }), billing: null });
  await a.engine.control.put('lock/trim', true, { ifVersion: 0 });
  const runTrim = jest.spyOn(a.app.get(TrimLock), 'runTrim');
  store(a.engine, HOUR, HOUR);
  const sweep = a.app.get(RetentionService).run();
  await until(() => runTrim.mock.calls.length > 0);
  await a.close();
  expect(await sweep).toMatchObject({ messages: 0, failed: 0 });
});
