import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { promisify } from 'node:util';
import { afterEach, describe, expect, it } from '@jest/globals';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { Queue, Worker } from 'bullmq';
import { BrokerModule } from '../../src/broker/broker.module.js';
import { OperationsModule } from '../../src/broker/operations/operations.module.js';
import { BrokerQueues } from '../../src/broker/job-queues/index.js';
import { mmmqConnection } from '../../src/jobs/bullmq/index.js';
import { tokenSettings } from '../support/access.js';
import { brokerApplication } from '../support/broker-application.js';
import { MemoryEngine } from '../support/memory-engine.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { untilTrue } from '../support/until.js';
import { finishOf, newJob, TAKER } from './support/store-fixture.js';

const newDirectory = temporaryDirectories();
const open: { close(): Promise<unknown> }[] = [];
const kept = (closable) => (open.push(closable), closable);
afterEach(async () => {
  for (const each of open.splice(0).toReversed()) await each.close();
});
const read = (file: string): string => readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8');

async function start({ broker = {}, base = '/queues', ...options } = {}) {
  const dir = await newDirectory();
  const started = await brokerApplication({
    ...options,
    broker: { storage: { rootDir: dir }, queuesPath: '/queues', ...broker },
  });
  kept(started.app);
  /** A POST if there is a body. */
  const send = async (path: string, body?: unknown, headers = {}, signal?: AbortSignal) => {
    const response = await fetch(`${started.url}${base}/${path}`, {
      headers: { 'content-type': 'application/json', ...headers },
      signal,
      ...(body !== undefined && { method: 'POST', body: typeof body === 'string' ? body : JSON.stringify(body) }),
    });
    const text = await response.text();
    return { ...JSON.parse(text), status: response.status, text };
  };
  const take = async (body = {}) => (await send('mail/take', { waitMs: 20_000, ...body })).job;
  const end = (action: string, { id, token }, body = {}) =>
    send(`mail/jobs/${encodeURIComponent(id)}/${action}`, { token, ...body });
  const add = (opts = {}) => send('mail/jobs', { name: 'welcome', opts });
  return { ...started, dir, send, take, end, add };
}

describe('the plain routes', () => {
  it("run the guide's example", async () => {
    const { url } = await start();
    const [, script] = /```sh\n(post\(\)[^]*?)```/.exec(read('docs/jobs/workers.md'));
    const { stdout } = await promisify(execFile)('sh', ['-ec', script.replaceAll('http://localhost:8080', url)], {
      env: { PATH: process.env.PATH },
    });
    expect(stdout).toMatch(/"state":"completed".*"data":\{"user":7\},"result":"sent"\}$/);
  });

  it('replace a job that is past its age after a gap', async () => {
    const { app, add, send } = await start();
    const queues = app.get(BrokerQueues);
    const call = (await queues.queues()).client({ limits: await queues.limits() });
    await call('addJobs', 'bull:mail', [newJob('welcome', '1', { id: 'daily' })]);
    await call('take', 'bull:mail', TAKER);
    await call('complete', 'bull:mail', { ...finishOf('daily', true), finishedOn: Date.now() - 3 * 86_400_000 }, '1');
    await call('setRetention', 'bull:mail', { completed: { age: 3_600 }, failed: {} });
    expect(await send('mail/jobs/daily')).toMatchObject({ state: 'completed' });
    await add({ jobId: 'daily' });
    expect(await send('mail/jobs/daily')).toMatchObject({ state: 'waiting' });
  });

  it('accept exactly the fields of the OpenAPI document', async () => {
    const { send } = await start();
    const { paths, components } = JSON.parse(read('docs/reference/queues.openapi.json'));
    const fieldsOf = ({ properties }): string => `the fields are ${Object.keys(properties).join(', ')}"`;
    const posts = Object.entries(paths).filter(([path, { post }]) => post && path !== '/calls');
    expect(posts).toHaveLength(5);
    for (const [path, { post }] of posts)
      expect((await send(path.slice(1).replaceAll(/[{}]/g, ''), { other: 1 })).text).toContain(
        fieldsOf(post.requestBody.content['application/json'].schema),
      );
    expect((await send('mail/jobs', { opts: { other: 1 } })).text).toContain(fieldsOf(components.schemas.JobOptions));
  });

  it('keep data and results as they were sent', async () => {
    const { send, take } = await start();
    const data = '{"id":9007199254740993,\n"data":["\\"},",{"a":1.0}]}';
    await send('mail/jobs', `{"opts":{"jobId":"a/b c"}, "data" : ${data} ,"name":"x"}`);
    const { token } = await take();
    await send('mail/jobs/a%2Fb%20c/complete', `{"token":"${token}","result":1e400}`);
    expect((await send('mail/jobs/a%2Fb%20c')).text).toContain(`"data":${data},"result":1e400}`);
  });

  it('apply attempts, back-off and removal without a BullMQ worker', async () => {
    const { send, take, end, add } = await start();
    const { id } = await add({ attempts: 3, backoff: { type: 'exponential', delay: 3_600_000 } });
    const first = await take();
    for (const _ of ['first', 'repeat'])
      expect(await end('fail', first, { reason: 'no', delayMs: 0 })).toMatchObject({ status: 200, state: 'waiting' });
    expect(await end('fail', await take(), { reason: 'again' })).toMatchObject({ state: 'delayed' });
    const brokerQueues = open[0].get(BrokerQueues);
    const call = (await brokerQueues.queues()).client({ limits: await brokerQueues.limits() });
    expect(await call('getJobs', 'bull:mail', [id])).toMatchObject([{ attemptsMade: 2, delay: 7_200_000 }]);
    await call('promote', 'bull:mail', id);
    await end('fail', await take(), { reason: 'last' });
    expect(await send(`mail/jobs/${id}`)).toMatchObject({ state: 'failed', attemptsMade: 3, failedReason: 'last' });

    const removed = await add({ attempts: 3, removeOnFail: true });
    expect(await end('fail', await take(), { reason: 'no', retry: false })).toMatchObject({ state: 'failed' });
    expect(await send(`mail/jobs/${removed.id}`)).toMatchObject({ status: 404 });
  });

  it('take a repeated add or complete once', async () => {
    const { send, take, end, add } = await start();
    for (const _ of [1, 2]) expect(await add({ jobId: 'one' })).toMatchObject({ id: 'one' });
    const job = await take();
    for (const result of [1, 2]) expect(await end('complete', job, { result })).toMatchObject({ status: 200 });
    expect(await end('fail', job, { reason: 'late' })).toMatchObject({ status: 409 });
    expect(await send('mail/jobs/one')).toMatchObject({ state: 'completed', result: 1, attemptsMade: 1 });

    const opts = { removeOnComplete: true, deduplication: { id: 'two', ttl: 3_600_000 } };
    const { id } = await add(opts);
    await end('complete', await take());
    expect(await send(`mail/jobs/${id}`)).toMatchObject({ status: 404 });
    expect(await add(opts)).toMatchObject({ id });
    expect(await take({ waitMs: 0 })).toBeNull();
  });

  it('give the job of a vanished worker to another, and fail it after its second stall', async () => {
    const { send, take, end, add } = await start();
    const { id } = await add();
    const vanished = await take({ lockMs: 1 });
    const second = await take();
    expect(second.id).toBe(id);
    for (const action of ['extend', 'complete']) expect(await end(action, vanished)).toMatchObject({ status: 409 });
    expect(await end('extend', second, { lockMs: 1 })).toMatchObject({ status: 200 });
    await untilTrue(async () => {
      expect(await take({ waitMs: 100 })).toBeNull();
      return (await send(`mail/jobs/${id}`)).state === 'failed';
    });
  });

  it("share jobs with BullMQ, and add a scheduler's next jobs", async () => {
    const { dir, send, take, end, add } = await start();
    const connection = mmmqConnection({ dir });
    const queue = kept(new Queue('mail', { connection }));
    for (const repeat of [{ every: 20 }, { pattern: '* * * * * *' }]) {
      await queue.upsertJobScheduler(Object.keys(repeat)[0], { ...repeat, limit: 2 }, { name: 'tick', data: { n: 1 } });
      for (const count of [1, 2]) {
        const job = await take();
        expect(job).toMatchObject({ name: 'tick', data: { n: 1 }, opts: { repeat: { count } } });
        await end('complete', job, { result: count });
        expect((await queue.getJob(job.id)).returnvalue).toBe(count);
      }
      expect(await queue.count()).toBe(0);
    }
    const { id } = await add();
    kept(new Worker('mail', async ({ name }) => name, { connection }));
    await untilTrue(async () => (await send(`mail/jobs/${id}`)).result === 'welcome');
  });

  it('bound long polls, and end them when the client leaves or the broker stops', async () => {
    const { app, send } = await start({ broker: { queues: { maxLongPolls: 1 } } });
    const probe = async (): Promise<number> => (await send('mail/take', { waitMs: 50 })).status;
    const poll = async (signal?: AbortSignal) => {
      for (;;) {
        const answer = await send('mail/take', { waitMs: 60_000 }, {}, signal);
        if (answer.status !== 429) return answer;
      }
    };
    const leaving = new AbortController();
    const left = poll(leaving.signal).catch(() => undefined);
    await untilTrue(async () => (await probe()) === 429);
    leaving.abort();
    await left;
    await untilTrue(async () => (await probe()) === 200);

    const waiting = poll();
    await untilTrue(async () => (await probe()) === 429);
    open.length = 0;
    await app.close();
    expect(await waiting).toMatchObject({ status: 200, job: null });
  });
});

describe.each(['Express', 'Fastify'])('the queue routes on %s, with a prefix and tokens', (platform) => {
  const as = (name: string) => ({ authorization: `Bearer secret-of-${name}` });
  const tokens = [
    tokenSettings('mail', ['queue:mail']),
    tokenSettings('all', ['queue:*:**']),
    tokenSettings('admin', ['admin', 'publish:**']),
    tokenSettings('slow', ['queue:mail'], { perSecond: 1, burst: 1 }),
  ];
  const startGuarded = () =>
    start({
      base: '/api/broker/queues',
      broker: { queuesPath: '/broker/queues', queues: { maxRequestBytes: 2048, maxDataBytes: 1000 } },
      metadata: { imports: [OperationsModule.forRoot({ auth: { tokens } })] },
      adapter: platform === 'Fastify' ? new FastifyAdapter() : undefined,
      configure: (app) => app.setGlobalPrefix('api'),
    });

  it('need a matching queue scope, and count added jobs against the rate', async () => {
    const { send } = await startGuarded();
    const add = async (path: string, token: string) => (await send(path, { name: 'x' }, as(token))).status;
    expect(await add('mail/jobs', 'unknown')).toBe(401);
    expect(await add('mail/jobs', 'admin')).toBe(403);
    expect(await add('other/jobs', 'mail')).toBe(403);
    expect(await add('mail/jobs?prefix=test', 'mail')).toBe(403);
    expect(await add('mail/jobs', 'mail')).toBe(200);
    expect(await add('dlq.x/jobs?prefix=test', 'all')).toBe(200);
    expect(await send('mail/jobs/1')).toMatchObject({ status: 401 });
    expect(await send('mail/jobs/2', undefined, as('mail'))).toMatchObject({ status: 404 });
    expect(await Promise.all([1, 2, 3, 4, 5, 6].map(() => add('mail/jobs', 'slow')))).toContain(429);
  });

  it.each([
    ['unknown', 401],
    ['admin', 403],
  ])('reject the token %s before the body arrives', async (name, status) => {
    const { port } = await startGuarded();
    const socket = connect(port, '127.0.0.1');
    socket.write(
      `POST /api/broker/queues/calls HTTP/1.1\r\nhost: x\r\nauthorization: Bearer secret-of-${name}\r\n` +
        'content-type: application/json\r\ncontent-length: 100\r\n\r\n',
    );
    const head = await new Promise((resolve) => socket.once('data', resolve));
    socket.destroy();
    expect(String(head)).toContain(`HTTP/1.1 ${status}`);
  });

  it('reject bad input, and store nothing', async () => {
    const { send } = await startGuarded();
    for (const [path, body, status, reason, headers] of [
      ['mail/jobs', '{"name":', 400, 'valid JSON'],
      ['mail/jobs', [], 400, 'JSON object'],
      ['mail/jobs', {}, 400, 'name: is required'],
      ['mail/jobs', { name: 'x', opts: { delay: '5' } }, 400, 'opts.delay'],
      ['mail/jobs', { name: 'x', opts: { jobId: '1' } }, 400, 'integer'],
      ['a:b/jobs', { name: 'x' }, 400, 'queue name'],
      ['mail/take?waitMs=1', {}, 400, 'query parameter'],
      ['mail/jobs/1/complete', { token: '0' }, 400, 'token'],
      ['mail/jobs', { name: 'x', data: 'x'.repeat(1500) }, 422, 'queues.max-data-bytes'],
      ['mail/jobs', { name: 'x', data: 'x'.repeat(3000) }, 413, 'queues.max-request-bytes'],
      ['mail/jobs', { name: 'x' }, 415, 'application/json', { 'content-type': 'text/plain' }],
    ])
      expect(await send(path, body, { ...as('all'), ...headers })).toMatchObject({
        status,
        reason: expect.stringContaining(reason),
      });
    expect(await send('mail/take', {}, as('all'))).toMatchObject({ job: null });
  });
});

describe('a broker', () => {
  it('serves no queues and creates none unless it opts in', async () => {
    const { app, add } = await start({ broker: { queuesPath: undefined } });
    expect(await add()).toMatchObject({ status: 404 });
    expect(await app.get(BrokerQueues).hasQueues()).toBe(false);
  });

  it('creates its queues with the first job', async () => {
    const { app, add } = await start({ broker: { queuesPath: undefined, queues: { serve: true } } });
    expect(await app.get(BrokerQueues).hasQueues()).toBe(false);
    expect(await add()).toMatchObject({ status: 200 });
    expect(await app.get(BrokerQueues).hasQueues()).toBe(true);
  });

  it('says why it serves no queues', async () => {
    const off = await start({ broker: { queues: { serve: false } } });
    expect(await off.add()).toMatchObject({ status: 404, reason: expect.stringContaining('queues.serve is false') });
    const kafka = { engine: 'kafka', kafka: {} };
    const engine = Object.defineProperty(new MemoryEngine(), 'isShared', { value: true });
    const onKafka = await start({ broker: kafka, engine });
    expect(await onKafka.add()).toMatchObject({ status: 404, reason: expect.stringContaining('kafka engine') });
    expect(() => BrokerModule.forRoot({ ...kafka, queues: { serve: true } })).toThrow('conditional append');
    expect(() => BrokerModule.forRoot({ queuesPath: 'jobs' })).toThrow('must start with');
  });
});
