import { afterEach, expect, it } from '@jest/globals';
import { DispatcherModule, OperationsModule } from '../../src/index.js';
import { brokerApplication } from '../support/broker-application.js';
import { kafkaOptionsOf, newNamespace, sharedKafka } from '../support/kafka-engine.js';
import { untilTrue } from '../support/until.js';
import { ack, nack, TestConsumer } from '../support/test-consumer.js';

const cleanUps: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp();
});

it("a web application shows, protects, pauses and redrives a worker's dispatcher on Kafka", async () => {
  const kafka = await sharedKafka();
  cleanUps.push(() => kafka.close());
  const consumer = await TestConsumer.start((message, response) =>
    ('mmmq-redrive' in message.headers ? ack : nack)(message, response),
  );
  cleanUps.push(() => consumer.stop());
  const connection = kafkaOptionsOf(kafka.bootstrapServers, { namespace: newNamespace(), sessionTimeoutMs: 60_000 });
  const broker = { engine: 'kafka', kafka: connection } as const;
  const operations = OperationsModule.forRoot({ guards: [{ canActivate: () => true }] });
  const web = await brokerApplication({ broker, metadata: { imports: [operations] } });
  cleanUps.push(() => web.app.close());
  const call = async (method: string, path: string, request?: object) => {
    const init = { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(request) };
    const response = await fetch(`${web.url}/admin/v1/${path}`, init);
    return { status: response.status, body: await response.json() };
  };
  await untilTrue(async () => (await call('GET', 'nodes')).body.items[0].roles.includes('jobs'));
  const billing = { name: 'billing', host: consumer.url, patterns: ['order.*'], maxResends: 0 };
  const worker = await brokerApplication({ broker, metadata: { imports: [DispatcherModule.forRoot([billing])] } });
  cleanUps.push(() => worker.app.close());

  await call('POST', 'messages', { topic: 'order.a', content: 1 });
  await untilTrue(async () => (await call('GET', 'dispatchers/billing')).body.counters?.deadLettered === 1);
  expect((await call('DELETE', 'dispatchers/billing?forget=true')).status).toBe(409);
  const { body: job } = await call('POST', 'dispatchers/billing/redrives', { all: true });
  await untilTrue(async () => (await call('GET', `jobs/${job.id}`)).body.state !== 'running');
  expect((await call('GET', `jobs/${job.id}`)).body).toMatchObject({ state: 'done', delivered: 1 });
  expect((await call('POST', 'dispatchers/billing/pause', {})).body).toMatchObject({ paused: true, lag: 0 });
  await call('POST', 'messages', { topic: 'order.a', content: 2 });
  expect((await call('GET', 'dispatchers/billing')).body).toMatchObject({ lag: 1 });
  expect(consumer.offsets).toEqual([0, 0]);
});
