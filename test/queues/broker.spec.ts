import { afterEach, describe, expect, it } from '@jest/globals';
import { FlowProducer, Queue, QueueEvents, Worker } from 'bullmq';
import { mmmqConnection } from '../../src/jobs/bullmq/index.js';
import { tokenSettings } from '../support/access.js';
import { brokerApplication } from '../support/broker-application.js';
import { brokerProcesses } from '../support/broker-process.js';
import { freePort } from '../support/free-port.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { untilTrue } from '../support/until.js';

const open: { close(): Promise<unknown> }[] = [];
afterEach(async () => {
  for (const each of open.splice(0).toReversed()) await each.close();
});
const brokers = brokerProcesses();
const newDirectory = temporaryDirectories();

function kept(object) {
  object.on?.('error', () => undefined);
  open.push(object);
  return object;
}

describe('BullMQ on a standalone broker', () => {
  it('runs jobs through a list of URLs, and does not hold up the shutdown', async () => {
    const broker = await brokers.start({ cwd: await newDirectory() });
    const connection = mmmqConnection({ url: [`http://127.0.0.1:${await freePort()}`, broker.url] });
    const [queue, events] = [kept(new Queue('mail', { connection })), kept(new QueueEvents('mail', { connection }))];
    kept(new Worker('mail', async ({ data }) => data.n * 2, { connection }));
    await events.waitUntilReady();
    expect(await (await queue.add('double', { n: 21 })).waitUntilFinished(events)).toBe(42);
    expect(await broker.end()).toMatchObject({ code: 0 });
  });

  it('loses and repeats no job when the broker is killed under load', async () => {
    const options = { cwd: await newDirectory(), env: { SERVER_PORT: String(await freePort()) } };
    let broker = await brokers.start(options);
    const connection = mmmqConnection({ url: broker.url });
    const queue = kept(new Queue('mail', { connection }));
    const [ran, added] = [[], []];
    kept(
      new Worker('mail', async ({ data }) => void ran.push(data.n), {
        connection,
        concurrency: 8,
        lockDuration: 120_000,
      }),
    );
    let [next, isAdding] = [0, true];
    const producers = Array.from({ length: 8 }, async () => {
      for (let n = next++; ; n = next++) {
        await queue.add('count', { n });
        added.push(n);
        if (!isAdding) return;
      }
    });
    const progress = (from = ran.length): Promise<void> => untilTrue(() => ran.length > from + 100);
    for (const _ of [1, 2]) {
      await progress();
      await broker.end('SIGKILL');
      broker = await brokers.start(options);
    }
    await progress();
    isAdding = false;
    await Promise.all(producers);
    await untilTrue(async () => (await queue.getCompletedCount()) >= added.length);
    expect(ran.toSorted((a, b) => a - b)).toEqual(added.toSorted((a, b) => a - b));
    expect(await queue.getJobCountByTypes('waiting', 'active', 'failed')).toBe(0);
  }, 120_000);

  it("applies a token's scopes and rate, and the broker's limits", async () => {
    const tokens = [
      tokenSettings('mail', ['queue:mail']),
      tokenSettings('admin', ['admin', 'publish:**']),
      tokenSettings('slow', ['queue:slow'], { 'per-second': 1 }),
    ];
    const queues = { 'max-data-bytes': 1000, 'max-request-bytes': 10_000 };
    const config = JSON.stringify({ mmmq: { auth: { tokens }, broker: { queues } } });
    const { url } = await brokers.start({ cwd: await newDirectory(), config });
    const as = (name: string, more = {}) => ({
      connection: mmmqConnection({ url, token: `secret-of-${name}`, ...more }),
    });
    const mail = kept(new Queue('mail', as('mail')));
    await expect(kept(new Queue('mail', as('unknown'))).add('x', {})).rejects.toThrow('the token is unknown');
    await expect(kept(new Queue('mail', as('admin'))).add('x', {})).rejects.toThrow('queue:<pattern>');
    await expect(kept(new Queue('other', as('mail'))).add('x', {})).rejects.toThrow('queue:<pattern>');
    const flow = { name: 'x', queueName: 'mail', children: [{ name: 'y', queueName: 'other' }] };
    await expect(kept(new FlowProducer(as('mail'))).add(flow)).rejects.toThrow('queue:<pattern>');
    await expect(mail.add('x', 'x'.repeat(2000))).rejects.toThrow('limit of 1000');
    await expect(mail.add('x', 'x'.repeat(20_000))).rejects.toThrow('10000');
    const headers = { 'content-type': 'application/json', authorization: 'Bearer secret-of-mail' };
    for (const body of ['{', '[]', '{"protocol":1}'])
      expect((await fetch(`${url}/queues/calls`, { method: 'POST', headers, body })).status).toBe(400);
    expect(await mail.getJobCountByTypes('waiting', 'waiting-children')).toBe(0);

    const slow = kept(new Queue('slow', as('slow')));
    await slow.addBulk(Array.from({ length: 25 }, () => ({ name: 'x', data: {} })));
    const plainAdd = {
      method: 'POST',
      headers: { ...headers, authorization: 'Bearer secret-of-slow' },
      body: '{"name":"x"}',
    };
    expect((await fetch(`${url}/queues/slow/jobs`, plainAdd)).status).toBe(429);
    expect(await slow.count()).toBe(25);
  });

  it('lets a token manage jobs whose parents are in another queue, but not remove the jobs there', async () => {
    const tokens = [tokenSettings('mail', ['queue:mail']), tokenSettings('all', ['queue:**'])];
    const config = JSON.stringify({ mmmq: { auth: { tokens } } });
    const { url } = await brokers.start({ cwd: await newDirectory(), config });
    const as = (name: string) => ({ connection: mmmqConnection({ url, token: `secret-of-${name}` }) });
    const [mail, reports] = [kept(new Queue('mail', as('mail'))), kept(new Queue('reports', as('all')))];
    const [flows, worker] = [kept(new FlowProducer(as('all'))), kept(new Worker('mail', null, as('mail')))];
    const children = ['sent', 'bounced', 'removed', 'drained'].map((name) => ({
      name,
      queueName: 'mail',
      opts: { jobId: name },
    }));
    await flows.add({ name: 'report', queueName: 'reports', children });
    await (await worker.getNextJob('token')).moveToCompleted(1, 'token', false);
    const fail = async (): Promise<unknown> =>
      (await worker.getNextJob('token')).moveToFailed(new Error('no such user'), 'token', false);
    await fail();
    expect(await mail.clean(0, 0, 'completed')).toEqual(['sent']);
    expect(await mail.remove('removed')).toBe(1);
    await mail.drain();
    await mail.retryJobs();
    await fail();
    expect(await mail.clean(0, 0, 'failed')).toEqual(['bounced']);
    expect(await reports.getWaitingCount()).toBe(1);

    const { job } = await flows.add({ name: 'x', queueName: 'mail', children: [{ name: 'y', queueName: 'reports' }] });
    await expect(mail.remove(job.id)).rejects.toThrow('may not use the queue "bull:reports"');
    expect(await reports.getWaitingCount()).toBe(2);
  });

  it('lets a token name any queue that BullMQ allows', async () => {
    const scopes = ['queue:{email-queue}', 'queue:{tenant-*}', 'queue:메일 발송', 'queue:{app}:a/b'];
    const config = JSON.stringify({ mmmq: { auth: { tokens: [tokenSettings('app', scopes)] } } });
    const { url } = await brokers.start({ cwd: await newDirectory(), config });
    const connection = mmmqConnection({ url, token: 'secret-of-app' });
    const add = (name: string, prefix = 'bull') => kept(new Queue(name, { connection, prefix })).add('x', {});
    await Promise.all([add('{email-queue}'), add('{tenant-7}'), add('메일 발송'), add('a/b', '{app}')]);
    for (const name of ['email-queue', '{email-queue}2', 'tenant-7', 'a/b'])
      await expect(add(name)).rejects.toThrow('may not use the queue');
    const headers = { authorization: 'Bearer secret-of-app' };
    expect((await fetch(`${url}/queues/{email-queue}/jobs/1`, { headers })).status).toBe(200);
  });

  it('says why a broker serves no queues', async () => {
    const { url } = await brokers.start({ cwd: await newDirectory(), env: { MMMQ_BROKER_QUEUES_SERVE: 'false' } });
    const queue = kept(new Queue('mail', { connection: mmmqConnection({ url }) }));
    await expect(queue.add('x', {})).rejects.toThrow('mmmq.broker.queues.serve is false');
  });
});

it('reaches the path that an application has chosen', async () => {
  const { app, url } = await brokerApplication({
    broker: { storage: { rootDir: await newDirectory() }, queuesPath: '/tasks' },
    configure: (application) => application.setGlobalPrefix('api'),
  });
  open.push(app);
  const queue = kept(new Queue('mail', { connection: mmmqConnection({ url: `${url}/api/tasks` }) }));
  const { id } = await queue.add('x', { n: 1 });
  expect(await (await fetch(`${url}/api/tasks/mail/jobs/${id}`)).json()).toMatchObject({ data: { n: 1 } });
});
