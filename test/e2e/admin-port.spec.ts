import { afterEach, describe, expect, it } from '@jest/globals';
import request from 'supertest';
import { brokerProcesses } from '../support/broker-process.js';
import { smallDisks } from '../support/small-disk.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { ack, choose, nack, TestConsumer } from '../support/test-consumer.js';
import { until } from '../support/until.js';
import { isOnFiles } from '../support/test-engine.js';

// Declared in cleanup order: the users of the disk, the disk, then its parent directory.
const brokers = brokerProcesses();
let consumer, disk;
afterEach(async () => {
  await consumer?.stop();
  disk?.remove();
  consumer = disk = undefined;
});
const newDirectory = temporaryDirectories();
const small = smallDisks();

const CONFIG = 'mmmq:\n  admin: { port: 0, allowed-hosts: [127.0.0.1] }\n';

async function start(cwd: string, config = CONFIG) {
  const broker = await brokers.start({ cwd, config });
  const url = await broker.adminUrl();
  return { broker, url, api: request.agent(`${url}/admin/v1`).type('json') };
}

describe('the admin port', () => {
  it('serves only loopback hosts and its own origin, and is separate from the publish port', async () => {
    const { broker, url, api } = await start(await newDirectory());
    await api.get('/topics').set('origin', url).expect(200);
    await api.get('/topics').set('host', 'rebound.example').expect(403);
    await api.get('/topics').set('host', '127.0.0.1.rebound.example').expect(403);
    await api.post('/retention/run').set('origin', 'http://127.0.0.1:1').expect(403);
    await api.post('/retention/run').set('origin', 'null').expect(403);
    const preflight = await api.options('/retention/run').set('origin', 'https://other.example');
    expect(preflight.headers['access-control-allow-origin']).toBeUndefined();
    await api.get('/nothing').expect(404).expect('content-type', 'application/problem+json');
    await request(url).get('/').expect('location', 'console/');
    await request(url).post('/messages').send({ topic: 'a', content: 1 }).expect(404);
    await request(broker.url).get('/admin/v1/topics').expect(404);

    const second = await brokers.spawn({
      cwd: await newDirectory(),
      config: `mmmq: { admin: { port: ${new URL(url).port} } }`,
    });
    expect((await second.ended()).code).toBe(1);
    expect(second.errors).toMatch(/cannot open the admin port .*EADDRINUSE.* set --admin-port/);
  });

  it('keeps dispatchers, pauses, jobs, purges and the audit log across kill -9', async () => {
    consumer = await TestConsumer.start(choose(({ headers }) => ('mmmq-redrive' in headers ? ack : nack)));
    const cwd = await newDirectory();
    let { broker, api } = await start(cwd);
    await api
      .put('/dispatchers/d')
      .send({ host: consumer.url, patterns: ['a'], maxResends: 0 })
      .expect(201);
    for (const content of [1, 2]) await broker.publish({ topic: 'a', content });
    await until(async () => (await api.get('/overview')).body.deadLettersOpen === 2);
    await api.post('/dispatchers/d/pause').expect(200);
    await api.post('/topics/a/purge').send({ confirm: 'a' }).expect(200);
    const job = await api.post('/dispatchers/d/redrives').send({ all: true }).expect(202);
    await broker.end('SIGKILL');

    ({ broker, api } = await start(cwd));
    expect((await api.get('/dispatchers/d')).body).toMatchObject({ source: 'api', paused: true });
    expect((await api.get('/topics/a')).body).toMatchObject({ first: 2, next: 2 });
    expect((await api.get('/audit')).body.items.map(({ result }) => result)).toEqual(['ok', 'ok', 'ok', 'ok']);
    expect(consumer.offsets).toEqual([0, 1]);
    await api.post('/dispatchers/d/resume').expect(200);
    await until(async () => (await api.get(`/jobs/${job.body.id}`)).body.state === 'done');
    expect(consumer.offsets).toEqual([0, 1, 0, 1]);
  });
});

const describeOnSmallDisk = small.isMounted && isOnFiles() ? describe : describe.skip;

describeOnSmallDisk('the admin port on a small tmpfs', () => {
  it('frees a full disk with a purge, even without a reserve', async () => {
    const cwd = await newDirectory();
    disk = await small.create(cwd);
    await disk.addSpace();
    const { broker, api } = await start(
      cwd,
      `${CONFIG}  broker: { storage: { root-dir: ${disk.dir}/data, reserve-bytes: 0 } }\n`,
    );
    for (const size of [1_000_000, 1000]) {
      const content = 'x'.repeat(size);
      await until(async () => (await broker.publish({ topic: 'a', content })).status === 507);
    }
    expect((await api.get('/overview')).body.problems).toMatchObject([
      { kind: 'storage', topic: 'a' },
      { kind: 'disk' },
    ]);
    const { body } = await api.post('/topics/a/purge').send({ confirm: 'a' }).expect(200);
    await until(async () => (await broker.publish({ topic: 'a', content: 1 })).ok);
    expect((await api.get('/topics/a')).body).toMatchObject({ first: body.messages, next: body.messages + 1 });
  });
});
