import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { Producer, type ProduceResult } from '@platformatic/kafka';
import { until } from '../support/until.js';
import { API_KEYS, KafkaCluster, readWithJava } from './index.js';

let cluster: KafkaCluster;
let topics = 0;
const producers: Producer[] = [];

beforeAll(async () => {
  cluster = await KafkaCluster.start({ hasFaultProxies: true });
});

afterEach(async () => {
  cluster.proxy(1).heal();
  for (const producer of producers.splice(0)) await producer.close();
});

afterAll(async () => {
  await cluster.close();
});

/** Creates a producer without retries that is connected before any fault is injected. */
async function connected(
  requestTimeout = 60_000,
): Promise<{ topic: string; send: (value: string) => Promise<ProduceResult> }> {
  topics += 1;
  const topic = `orders-${topics}`;
  await cluster.createTopic({ name: topic });
  const producer = new Producer({
    clientId: 'spec',
    ...cluster.proxiedClientOptions,
    retries: false,
    requestTimeout,
  });
  producers.push(producer);
  const send = (value: string) =>
    producer.send({ acks: -1, messages: [{ topic, partition: 0, value: Buffer.from(value) }] });
  await send('first');
  return { topic, send };
}

async function valuesOf(topic: string): Promise<string[]> {
  return (await readWithJava(cluster, topic)).map(({ value }) => value?.toString() ?? '');
}

describe('a fault proxy', () => {
  it('closes the connection before the request, so the record is not stored', async () => {
    const { topic, send } = await connected();
    const fault = cluster.proxy(1).inject({ kind: 'cutRequest' });
    await expect(send('cut')).rejects.toThrow('Producing messages failed.');
    expect(fault.hits).toBe(1);
    await send('next');
    expect(await valuesOf(topic)).toEqual(['first', 'next']);
  });

  it('closes the connection before the response, so the record is stored', async () => {
    const { topic, send } = await connected();
    const fault = cluster.proxy(1).inject({ kind: 'cutAnswer' });
    await expect(send('cut')).rejects.toThrow('Producing messages failed.');
    expect(fault.hits).toBe(1);
    await send('next');
    expect(await valuesOf(topic)).toEqual(['first', 'cut', 'next']);
  });

  it.each([
    ['dropRequest', ['first']],
    ['dropAnswer', ['first', 'dropped']],
  ] as const)('drops the selected frame (%s), so the client times out', async (kind, values) => {
    const { topic, send } = await connected(2_000);
    const fault = cluster.proxy(1).inject({ kind });
    await expect(send('dropped')).rejects.toThrow('Producing messages failed.');
    expect(fault.hits).toBe(1);
    expect(await valuesOf(topic)).toEqual(values);
  });

  it('holds a request until released, and the record is not stored before that', async () => {
    const { topic, send } = await connected();
    const fault = cluster.proxy(1).inject({ kind: 'holdRequest' });
    const sent = send('held');
    await until(() => fault.hits === 1);
    expect(await cluster.countRecords(topic)).toBe(1);
    fault.end();
    await sent;
    expect(await valuesOf(topic)).toEqual(['first', 'held']);
  });

  it('holds a response until released', async () => {
    const { topic, send } = await connected();
    const fault = cluster.proxy(1).inject({ kind: 'holdAnswer' });
    let hasResponse = false;
    const sent = send('held').then(() => (hasResponse = true));
    await until(() => fault.hits === 1);
    expect(await cluster.countRecords(topic)).toBe(2);
    expect(hasResponse).toBe(false);
    fault.end();
    await sent;
  });

  it.each(['delayRequest', 'delayAnswer'] as const)('delays only the selected requests (%s)', async (kind) => {
    const { send } = await connected();
    const fault = cluster.proxy(1).inject({ kind, delayMs: 50 }, { skip: 1, times: 2 });
    for (const value of ['untouched', 'late', 'later', 'untouched again']) await send(value);
    expect(fault.hits).toBe(2);
    const seen = cluster.proxy(1).requests.filter(({ apiKey }) => apiKey === API_KEYS.produce);
    expect(seen.slice(-4).map((request) => request.fault?.kind)).toEqual([undefined, kind, kind, undefined]);
  });

  it('randomly selects the same requests for the same seed', async () => {
    const { send } = await connected();
    const hitsOf = async (): Promise<(string | undefined)[]> => {
      const proxy = cluster.proxy(1);
      const from = proxy.requests.length;
      proxy.inject({ kind: 'delayAnswer', delayMs: 1 }, { chance: { probability: 0.5, seed: 7 } });
      for (let index = 0; index < 20; index += 1) await send(`${index}`);
      proxy.heal();
      return proxy.requests
        .slice(from)
        .filter(({ apiKey }) => apiKey === API_KEYS.produce)
        .map(({ fault }) => fault?.kind);
    };
    const once = await hitsOf();
    expect(once).toContain('delayAnswer');
    expect(once).toContain(undefined);
    expect(await hitsOf()).toEqual(once);
  });

  it('forwards all data intact, however it is chunked', async () => {
    const { topic, send } = await connected();
    const large = 'x'.repeat(500_000);
    await Promise.all([send(large), send('small'), send(large)]);
    expect((await valuesOf(topic)).toSorted()).toEqual(['first', 'small', large, large].toSorted());
  });
});
