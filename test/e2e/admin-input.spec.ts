import { once } from 'node:events';
import { request as httpRequest, type ClientRequest, type IncomingMessage } from 'node:http';
import { afterEach, describe, expect, it } from '@jest/globals';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { NodeAdapter } from '@nestjs/platform-node';
import request from 'supertest';
import { OperationsModule } from '../../src/index.js';
import { tokenSettings } from '../support/access.js';
import { brokerApplication } from '../support/broker-application.js';
import { MemoryEngine } from '../support/memory-engine.js';
import { until } from '../support/until.js';

const MIB = 1024 * 1024;
const TOKENS = { auth: { tokens: [tokenSettings('root', ['admin']), tokenSettings('reader', ['read'])] } };
const ROOT = { authorization: 'Bearer secret-of-root' };
const PROXY = 'http://ops.internal:8000';

let broker: Awaited<ReturnType<typeof brokerApplication>>;
const uploads: ClientRequest[] = [];

afterEach(async () => {
  for (const each of uploads.splice(0)) each.destroy();
  await broker.app.close();
});

/** Sends all but the last byte of a body of JSON. */
function upload(bytes: number, headers: object): { sent: ClientRequest; status: Promise<number | undefined> } {
  const sent = httpRequest(`${broker.url}/admin/v1/retention/run`, {
    method: 'POST',
    agent: false,
    headers: { 'content-type': 'application/json', 'content-length': bytes, connection: 'keep-alive', ...headers },
  });
  uploads.push(sent);
  sent.write('{'.padEnd(bytes - 1));
  return { sent, status: once(sent, 'response').then(([response]: IncomingMessage[]) => response.resume().statusCode) };
}

describe.each([
  ['Express', () => new ExpressAdapter()],
  ['Node', () => new NodeAdapter()],
  ['Fastify', () => new FastifyAdapter()],
])('the admin API on %s', (_, adapter) => {
  async function start(options: Parameters<typeof OperationsModule.forRoot>[0]) {
    broker = await brokerApplication({
      engine: new MemoryEngine(),
      adapter: adapter(),
      metadata: { imports: [OperationsModule.forRoot(options)] },
    });
    return request.agent(`${broker.url}/admin/v1`).type('json');
  }

  it.each([
    ['without a token', TOKENS, {}, 401],
    ['without the scope', TOKENS, { authorization: 'Bearer secret-of-reader' }, 403],
    ['that a guard denies', { guards: [{ canActivate: () => false }] }, {}, 403],
  ])('rejects a request %s before its body has arrived', async (_what, options, headers, status) => {
    await start(options);
    expect(await upload(1000, headers).status).toBe(status);
  });

  it('limits the bodies of all requests together, and still takes small ones', async () => {
    const api = await start(TOKENS);
    const received: IncomingMessage[] = [];
    broker.app.getHttpServer().on('request', (incoming: IncomingMessage) => received.push(incoming));
    const held = Array.from({ length: 4 }, () => upload(8 * MIB, ROOT));
    const isRead = ({ socket, readableLength }: IncomingMessage) => socket.bytesRead > 8 * MIB && readableLength === 0;
    await until(() => received.length === 4 && received.every(isRead));
    const large = `{${' '.repeat(MIB)}}`;
    await api.post('/retention/run').set(ROOT).send(large).expect(429).expect('retry-after', '1');
    await api.post('/retention/run').set(ROOT).send('{}').expect(200);

    for (const { sent } of held) sent.end('}');
    expect(await Promise.all(held.map(({ status }) => status))).toEqual([200, 200, 200, 200]);
    await api.post('/retention/run').set(ROOT).send(large).expect(200);
  });

  it('takes the console behind a proxy that rewrites Host, if it has a token', async () => {
    const api = await start(TOKENS);
    const run = (headers: object) => api.post('/retention/run').set({ origin: PROXY, ...headers });
    const fromConsole = { 'mmmq-console-origin': PROXY };
    await run({ ...ROOT, ...fromConsole }).expect(200);
    await run(fromConsole).expect(401);
    await run(ROOT).expect(403);
    await run({ ...ROOT, ...fromConsole, 'sec-fetch-site': 'cross-site' }).expect(403);
  });

  it('takes only the listed origins if guards alone protect it, because they may accept cookies', async () => {
    const api = await start({ guards: [{ canActivate: () => true }], admin: { origins: [`${PROXY}/`] } });
    await api.post('/retention/run').set('origin', PROXY).expect(200);
    const other = 'http://other.example';
    await api.post('/retention/run').set({ origin: other, 'mmmq-console-origin': other }).expect(403);
  });

  it.each([
    [1_798_329_600, 'epoch seconds'],
    [20_261_227, 'a year or a date'],
    [1_798_329_600_000_000, 'epoch microseconds'],
  ])('rejects the time %d as %s on every route', async (time, unit) => {
    const api = (await start(TOKENS)).set(ROOT);
    for (const send of [
      () => api.get(`/topics/a/messages?since=${time}`),
      () => api.get(`/dispatchers/d/dead-letters?since=${time}`),
      () => api.post('/dispatchers/d/discards').send({ filter: { since: time }, reason: 'old' }),
      () => api.post('/dispatchers/d/redrives').send({ filter: { since: time } }),
      () => api.post('/dispatchers/d/replays').send({ topic: 'a', to: { time } }),
      () => api.post('/dispatchers/d/seek').send({ to: { time } }),
    ])
      expect((await send()).body).toMatchObject({ status: 400, detail: expect.stringContaining(unit) });
  });
});
