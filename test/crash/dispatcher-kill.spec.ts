import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { brokerProcesses } from '../support/broker-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { TestConsumer } from '../support/test-consumer.js';

const brokers = brokerProcesses();
const newDirectory = temporaryDirectories();

describe('the built broker', () => {
  let consumer: TestConsumer;

  beforeAll(async () => {
    consumer = await TestConsumer.start();
  });
  afterAll(() => consumer.stop());

  it('keeps a pause, a seek and a run-time dispatcher after SIGKILL', async () => {
    const cwd = await newDirectory();
    const config = JSON.stringify({
      mmmq: {
        admin: { port: 0, 'allowed-hosts': [`127.0.0.1:${consumer.port}`] },
        dispatchers: [{ name: 'listed', host: consumer.url, patterns: ['order.**'] }],
      },
    });
    let broker = await brokers.start({ cwd, config });
    const call = async (method: string, path: string, body?: object): Promise<unknown> => {
      const init = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
      const response = await fetch(`${await broker.adminUrl()}/admin/v1/${path}`, { method, ...init });
      expect(response.ok).toBe(true);
      return await response.json();
    };
    await call('POST', 'dispatchers/listed/pause', {});
    for (const content of [0, 1]) await broker.publish({ topic: 'order.a', content });
    await call('POST', 'dispatchers/listed/seek', { topic: 'order.a', to: { offset: 1 } });
    await call('PUT', 'dispatchers/added', { host: consumer.url, patterns: ['order.**'], start: 'end' });
    await broker.end('SIGKILL');

    broker = await brokers.start({ cwd, config });
    expect(await call('GET', 'dispatchers')).toMatchObject({
      items: [
        { name: 'added', source: 'api', paused: false, lag: 0 },
        { name: 'listed', source: 'settings', paused: true, lag: 1 },
      ],
    });
    await broker.publish({ topic: 'order.a', content: 2 });
    await consumer.until((received) => received.length === 1);
    await call('POST', 'dispatchers/listed/resume', {});
    const received = await consumer.until(({ length }) => length === 3);
    expect(received.map(({ headers, offset }) => `${headers['mmmq-dispatcher']} ${offset}`)).toEqual([
      'added 2',
      'listed 1',
      'listed 2',
    ]);
  });
});
