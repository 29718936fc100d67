import { afterEach, expect, it, jest } from '@jest/globals';
import { Gate } from '../../../../test/support/gate.js';
import { MemoryCluster, type MemoryNode } from '../../../../test/support/memory-cluster.js';
import { ack, answer, type TestAnswer } from '../../../../test/support/test-consumer.js';
import { until } from '../../../../test/support/until.js';

const cluster = new MemoryCluster();
const reject: TestAnswer = (_message, response) =>
  answer(response, 200, '{"acknowledgement":"NACK","retry":false,"reason":"no such customer"}');

afterEach(() => void jest.restoreAllMocks());

const outcomeOf = async (node: MemoryNode, offset: number) =>
  (await node.get(`topics/order.a/messages/${offset}/outcomes`)).items[0];
const outcomesOf = (node: MemoryNode, ...offsets: number[]) =>
  Promise.all(offsets.map(async (offset) => (await outcomeOf(node, offset)).outcome));

async function deliver(node: MemoryNode, count: number): Promise<void> {
  if (count > 0) await node.publish(count);
  await until(async () => (await node.get('dispatchers/billing')).lag === 0);
}

function moveClock(ms: number): void {
  const { now } = Date;
  jest.spyOn(Date, 'now').mockImplementation(() => now() + ms);
}

it('finds the dead letter of the last of 150 failed messages, also once it is discarded', async () => {
  cluster.respond = reject;
  const node = await cluster.start(cluster.engines[0]);
  await deliver(node, 150);
  const deadLetter = { offset: 149, state: 'open' };
  expect(await outcomeOf(node, 149)).toMatchObject({ outcome: 'dead-letter', error: 'no such customer', deadLetter });
  await node.call('POST dispatchers/billing/discards', { offsets: [149], reason: 'a test order' });
  await until(async () => (await outcomeOf(node, 149)).deadLetter.state === 'discarded');
  expect(await outcomesOf(node, 149)).toEqual(['dead-letter']);
  expect((await node.call('GET topics/order.a/messages/150/outcomes')).status).toBe(404);
});

it('does not call a message handled that a seek has passed, until a seek back delivers it', async () => {
  const node = await cluster.start(cluster.engines[0]);
  const seek = async (offset: number) => {
    await node.call('POST dispatchers/billing/pause');
    await node.call('POST dispatchers/billing/seek', { topic: 'order.a', to: { offset } });
    await node.call('POST dispatchers/billing/resume');
    await deliver(node, 0);
  };
  await deliver(node, 1);
  await node.call('POST dispatchers/billing/pause');
  await node.publish(3);
  expect(await outcomeOf(node, 1)).toMatchObject({ outcome: 'waiting', detail: 'billing is paused' });
  await seek(3);
  expect(await outcomesOf(node, 0, 1, 2, 3)).toEqual(['handled', 'unknown', 'unknown', 'handled']);
  await seek(2);
  expect(await outcomesOf(node, 0, 1, 2, 3)).toEqual(['handled', 'unknown', 'handled', 'handled']);
});

it.each(['the start position', 'a seek of an older version'])('doubts only the messages before %s', async (cause) => {
  const first = await cluster.start(cluster.engines[0], { billing: null });
  await first.publish();
  if (cause !== 'the start position') await first.engine.control.put('move/billing', { id: 'old' });
  const node = await cluster.start(cluster.engines[1], { billing: { start: 'end' } });
  moveClock(1);
  await deliver(node, 1);
  expect(await outcomesOf(node, 0, 1)).toEqual(['unknown', 'handled']);
});

it('doubts only the messages whose dead letters a purge may have deleted', async () => {
  cluster.respond = reject;
  const node = await cluster.start(cluster.engines[0]);
  await deliver(node, 1);
  await node.call('POST topics/dlq.billing/purge', { confirm: 'dlq.billing' });
  cluster.respond = ack;
  moveClock(120_000);
  await deliver(node, 1);
  expect(await outcomesOf(node, 0, 1)).toEqual(['unknown', 'handled']);
});

it.each([
  ['the current filter excludes it', { filter: { headers: { tenant: ['a'] } } }],
  ['it was handled in time, or dropped when it expired', { ttlMs: 1000, expired: 'drop' as const }],
])('says "%s", and still doubts the message once the application has stopped', async (detail, billing) => {
  const other = await cluster.start(cluster.engines[0], { billing: null });
  await other.publish();
  moveClock(2000);
  const node = await cluster.start(cluster.engines[1], { billing });
  await deliver(node, 0);
  expect(await outcomeOf(node, 0)).toMatchObject({ outcome: 'unknown', detail });
  await node.close();
  await until(async () => (await other.get('dispatchers/billing')).stopped === true);
  expect(await outcomesOf(other, 0)).toEqual(['unknown']);
});

it('shows every message of a batch as running', async () => {
  const arrived = new Gate();
  cluster.respond = () => arrived.open();
  const node = await cluster.start(cluster.engines[0], { billing: { batch: { maxMessages: 2 } } });
  await node.publish(3);
  await arrived.opened;
  expect(await outcomesOf(node, 0, 1, 2)).toEqual(['running', 'running', 'waiting']);
});

it('does not guess the progress of keys if an older owner of the directory omits it', async () => {
  cluster.respond = (message, response) => (message.offset === 0 ? undefined : ack(message, response));
  const node = await cluster.start(cluster.engines[0], { billing: { order: 'none' } });
  await node.publish(2);
  await until(async () => (await outcomeOf(node, 1)).outcome === 'handled');
  const checkpoints = node.engine.checkpoints.bind(node.engine);
  node.engine.checkpoints = (topic) => checkpoints(topic);
  expect(await outcomesOf(node, 0, 1)).toEqual(['running', 'unknown']);
});

it.each([
  [{ filter: { headers: { tenant: ['a'] } } }, {}],
  [
    { ttlMs: 1000, expired: 'drop' as const },
    { ttlMs: 3_600_000, expired: 'drop' as const },
  ],
])('does not call a message handled that %j has dropped, after a deploy with %j', async (before, after) => {
  const other = await cluster.start(cluster.engines[0], { billing: null });
  await other.publish();
  moveClock(2000);
  const old = await cluster.start(cluster.engines[1], { billing: before });
  await deliver(old, 0);
  await old.close();
  const node = await cluster.start(other.engine.peer(), { billing: after });
  jest.restoreAllMocks();
  moveClock(3000);
  await deliver(node, 1);
  expect(await outcomesOf(node, 0, 1)).toEqual(['unknown', 'handled']);
});

it('does not call a filtered message handled after an operator has removed the filter', async () => {
  const node = await cluster.start(cluster.engines[0], { billing: null });
  const billing = { host: cluster.consumer.url, patterns: ['order.*'] };
  await node.call('PUT dispatchers/billing', { ...billing, filter: { headers: { tenant: ['a'] } } });
  await deliver(node, 1);
  await node.call('PUT dispatchers/billing', billing);
  moveClock(1);
  await deliver(node, 1);
  expect(await outcomesOf(node, 0, 1)).toEqual(['unknown', 'handled']);
});
