// A shop that stores Alice's address by every route, each time with the route's name. Bob's work stays pending.
import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { FlowProducer, Queue, Worker } from 'bullmq';
import { MessageListener, MmmqModule, Producer, Reject } from 'mmmq';
import { mmmqConnection } from 'mmmq/bullmq';

const HOUR_MS = 3_600_000;
const place = JSON.parse(process.argv[2]);
const alice = (route) => `alice+${route}@example.com`;

class Listeners {
  mailer({ to }) {
    console.log(`mailed ${to}`);
  }
  rejecter() {
    throw new Reject(alice('dead-letter'));
  }
  keyed({ to }) {
    throw new Error(to === 'bob' ? 'no mailbox for bob' : alice('keyed-error'));
  }
  ordered() {
    throw new Error(alice('retry-error'));
  }
  reporter() {
    throw new Reject(alice('schedule-error'));
  }
}
const { prototype } = Listeners;
for (const name of ['mailer', 'rejecter', 'keyed', 'ordered', 'reporter'])
  MessageListener(`${name}.*`, { name })(prototype, name, Object.getOwnPropertyDescriptor(prototype, name));

const request = new AsyncLocalStorage();
const context = { capture: () => request.getStore(), restore: (values, run) => request.run(values, run) };
const backoff = { initialMs: HOUR_MS, maxMs: HOUR_MS };
const events = {
  listeners: { keyed: { order: 'key', backoff }, ordered: { order: 'topic', backoff } },
  schedules: [{ name: 'report', cron: '0 3 29 2 *', topic: 'reporter.a' }],
};
class AppModule {}
Module({ imports: [MmmqModule.forRoot({ store: place, context, events })], providers: [Listeners] })(AppModule);
const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });

const producer = app.get(Producer);
await request.run({ user: alice('context') }, async () => {
  const options = { key: alice('key'), headers: { to: alice('header') } };
  await producer.produce('mailer.a', { to: alice('delivered') }, { ...options, delayMs: 1 });
  await producer.produce('mailer.a', { to: alice('cancelled') }, { id: 'alice-reminder', delayMs: HOUR_MS });
  for (const topic of ['rejecter.a', 'keyed.a', 'ordered.a'])
    await producer.produce(topic, { to: alice('content') }, options);
});
await producer.produce('mailer.a', { to: 'bob' }, { id: 'bob-reminder', delayMs: HOUR_MS });
await producer.produce('keyed.b', { to: 'bob' }, { key: 'bob' });

const connection = mmmqConnection(place);
const queue = new Queue('mail', { connection });
const worker = new Worker('mail', null, { connection });
async function start(to, options) {
  await queue.add('receipt', { to }, options);
  return worker.getNextJob('token');
}
const sent = await start(alice('job-data'));
await sent.log(alice('job-log'));
await sent.updateProgress({ to: alice('job-progress') });
await sent.updateData({ to: alice('job-update') });
await sent.moveToCompleted(alice('job-result').padEnd(5_000, 'é'), 'token', false);
await (await start(alice('job-data'))).moveToFailed(new Error(alice('job-error')), 'token', false);
await (await start('bob')).moveToCompleted('sent to bob', 'token', false);
await queue.add('receipt', { to: 'bob' });
await queue.upsertJobScheduler('digest', { every: HOUR_MS }, { data: { to: alice('scheduler') } });
const children = [{ name: 'part', queueName: 'parts', data: alice('child') }];
await new FlowProducer({ connection }).add({ name: 'all', queueName: 'mail', data: alice('parent'), children });
await new Queue('named', { connection }).add(alice('job-name'), {}, { jobId: alice('job-id') });
console.log('ready');

// Other customers keep the delayed messages and the queue's events busy.
for (let count = 1; ; count += 1) {
  await producer.produce('mailer.b', { to: `customer ${count}` }, { delayMs: 100 });
  await queue.add('receipt', {}, { delay: HOUR_MS });
  console.log(`accepted ${count}`);
  await setTimeout(50);
}
