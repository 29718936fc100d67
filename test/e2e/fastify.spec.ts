import { once } from 'node:events';
import { request as httpRequest } from 'node:http';
import { connect } from 'node:http2';
import { PassThrough, Readable, Transform } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { Body, Controller, type INestApplication, Post, UnauthorizedException } from '@nestjs/common';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import request from 'supertest';
import { PublishBodyReader } from '../../src/broker/publish/publish-body.reader.js';
import { brokerApplication } from '../support/broker-application.js';
import { MemoryEngine } from '../support/memory-engine.js';
import { until } from '../support/until.js';

const BODY = '{"topic":"order.created","content":{"amount":1.0}}';

@Controller('orders')
class OrdersController {
  @Post()
  create(@Body() order: unknown): unknown {
    return { received: order };
  }
}

type PreParse = (payload: Readable) => Readable | Promise<Readable>;

/** The hooks and reply headers that plugins such as @fastify/helmet and access logs use. */
interface Hooks {
  addHook(
    name: 'onRequest',
    hook: (
      request: { url: string; routeOptions: { bodyLimit: number } },
      reply: { header(name: string, value: string): void },
      done: () => void,
    ) => void,
  ): void;
  addHook(
    name: 'onResponse',
    hook: (request: { url: string }, reply: { statusCode: number }, done: () => void) => void,
  ): void;
  addHook(name: 'preParsing', hook: (request: unknown, reply: unknown, payload: Readable) => Promise<Readable>): void;
  addHook(name: 'onRoute', hook: (route: { preParsing?: unknown[] }) => void): void;
  addHook(
    name: 'preHandler',
    hook: (request: { headers: Record<string, unknown> }, reply: unknown, done: () => void) => void,
  ): void;
}

describe('an embedded broker on Fastify', () => {
  let app: INestApplication;
  let engine: MemoryEngine;
  let bodyLimits: Record<string, number | undefined>;
  let finished: string[];
  let contentTypes: unknown[];
  let preParse: Partial<Record<'the application' | 'each route', PreParse>>;

  beforeEach(async () => {
    engine = new MemoryEngine();
    bodyLimits = {};
    finished = [];
    contentTypes = [];
    preParse = {};
    const adapter = new FastifyAdapter();
    const hooks = adapter.getInstance() as unknown as Hooks;
    hooks.addHook('onRequest', ({ url, routeOptions }, reply, done) => {
      bodyLimits[url] = routeOptions.bodyLimit;
      reply.header('x-frame-options', 'SAMEORIGIN');
      done();
    });
    const hookOf = (owner: keyof typeof preParse) => async (_request: unknown, _reply: unknown, payload: Readable) =>
      (await preParse[owner]?.(payload)) ?? payload;
    hooks.addHook('preParsing', hookOf('the application'));
    hooks.addHook('preHandler', ({ headers }, _reply, done) => {
      contentTypes.push(headers['content-type']);
      done();
    });
    hooks.addHook('onResponse', ({ url }, { statusCode }, done) => {
      finished.push(`${url} ${statusCode}`);
      done();
    });
    const broker = { batch: { maxBytes: 8 * 1024 * 1024 }, message: { maxBytes: 4 * 1024 * 1024 } };
    const configure = (each: { enableCors(): void }): void => {
      each.enableCors();
      hooks.addHook('onRoute', (route) => {
        route.preParsing = [...(route.preParsing ?? []), hookOf('each route')];
      });
    };
    ({ app } = await brokerApplication({
      engine,
      adapter,
      broker,
      configure,
      metadata: { controllers: [OrdersController] },
    }));
  });
  afterEach(() => app.close());

  const post = (path: string, body: string, type = 'application/json'): request.Test =>
    request(app.getHttpServer())
      .post(path)
      .set('content-type', type)
      .serialize((sent: unknown) => sent as string)
      .send(body);

  it("responds to a publish with the plugins' headers, and runs the hooks", async () => {
    const response = await post('/messages', BODY).set('origin', 'http://shop.example');
    expect([response.status, response.text]).toEqual([
      200,
      '{"acknowledgement":"ACK","topic":"order.created","offset":0}',
    ]);
    expect(response.headers).toMatchObject({ 'x-frame-options': 'SAMEORIGIN', 'access-control-allow-origin': '*' });
    await until(() => finished.length > 0);
    expect([finished, contentTypes]).toEqual([['/messages 200'], ['application/json']]);
  });

  it("accepts bodies above Fastify's limit and types that Fastify has no parser for", async () => {
    const message = `{"topic":"t","content":"${'x'.repeat(3 * 1024 * 1024)}"}`;
    expect((await post('/messages', message)).status).toBe(200);
    expect((await post('/messages/batch', `${message}\n${message}`, 'application/x-ndjson')).body).toMatchObject([
      { offset: 1 },
      { offset: 2 },
    ]);
  });

  it("rejects with the broker's responses, not Fastify's", async () => {
    expect((await post('/messages', BODY, 'text/plain')).body).toMatchObject({
      acknowledgement: 'NACK',
      field: 'content-type',
    });
    expect((await post('/messages', '{"topic":1}')).body).toMatchObject({ acknowledgement: 'NACK', field: 'topic' });
    const large = await post('/messages', `{"topic":"t","content":"${'x'.repeat(5 * 1024 * 1024)}"}`);
    expect([large.status, large.body]).toMatchObject([413, { acknowledgement: 'NACK' }]);
    expect((await post('/messages', '')).body).toMatchObject({
      acknowledgement: 'NACK',
      reason: expect.stringContaining('empty'),
    });
    expect(app.get(PublishBodyReader).pending).toMatchObject({ bytes: 0, count: 0 });
  });

  it("rejects a body with the plugins' headers, and runs the hooks", async () => {
    const response = await post('/messages', BODY, 'text/plain').set('origin', 'http://shop.example');
    expect(response.headers).toMatchObject({ 'x-frame-options': 'SAMEORIGIN', 'access-control-allow-origin': '*' });
    await until(() => finished.length > 0);
    expect(finished).toEqual(['/messages 415']);
  });

  describe.each(['the application', 'each route'] as const)(
    'with a preParsing hook on %s that returns another stream',
    (owner) => {
      const piped = (payload: Readable): Readable => payload.pipe(new PassThrough());
      const pending = (): PublishBodyReader['pending'] => app.get(PublishBodyReader).pending;

      it.each<[string, PreParse]>([
        ['pipes it', piped],
        ['pipes it after a delay', (payload) => setImmediate(piped(payload))],
        ['buffers it and passes it on as a string', async (payload) => Readable.from([await text(payload)])],
      ])('accepts messages and batches when the hook %s', async (_, hook) => {
        preParse[owner] = hook;
        const large = `{"topic":"order.created","content":"${'ä'.repeat(500_000)}"}`;
        expect((await post('/messages', BODY)).status).toBe(200);
        expect((await post('/messages/batch', `[${large},${BODY}]`)).body).toMatchObject([
          { offset: 1 },
          { offset: 2 },
        ]);
        expect(engine.logs.get('order.created')?.payloads[1]?.includes(large.slice(0, -1))).toBe(true);
        expect(pending()).toMatchObject({ bytes: 0, count: 0 });
      });

      it("stores the hook's output, regardless of the declared length", async () => {
        preParse[owner] = async (payload) => Readable.from(['{"topic":"t",', '"content":', await text(payload), '}']);
        expect((await post('/messages', '1.0')).status).toBe(200);
        expect(engine.logs.get('t')?.payloads[0]?.toString()).toContain('{"topic":"t","content":1.0,');
      });

      it('rejects and destroys an endless stream', async () => {
        const endless: Readable = new Readable({
          read: () => void setImmediate().then(() => endless.push(Buffer.alloc(65_536, ' '))),
        });
        preParse[owner] = () => endless;
        expect((await post('/messages', BODY)).status).toBe(413);
        await until(() => endless.destroyed);
        expect(pending()).toMatchObject({ bytes: 0, count: 0 });
      });

      it('stores nothing if the stream fails after its last byte, as a signature check does', async () => {
        const check = new Transform({
          transform: (chunk, _encoding, done) => done(null, chunk),
          flush: (done) => void globalThis.setImmediate(done, new UnauthorizedException('wrong signature')),
        });
        preParse[owner] = (payload) => payload.pipe(check);
        const response = await post('/messages', BODY);
        expect([response.status, response.body]).toMatchObject([401, { message: 'wrong signature' }]);
        expect(engine.logs.size).toBe(0);
        expect(pending()).toMatchObject({ bytes: 0, count: 0 });
      });

      it('keeps nothing from a client that disconnects in mid-body', async () => {
        preParse[owner] = piped;
        const upload = httpRequest(`${await app.getUrl()}/messages`, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
        });
        upload.on('error', () => undefined).write(BODY);
        await until(() => pending().bytes === BODY.length);
        upload.destroy();
        await until(() => pending().bytes === 0);
        expect(engine.logs.size).toBe(0);
      });
    },
  );

  it("exposes the broker's body limits to plugins, not Fastify's", async () => {
    for (const path of ['/messages', '/messages/batch']) await post(path, '{}');
    expect(bodyLimits).toEqual({ '/messages': 4 * 1024 * 1024, '/messages/batch': 8 * 1024 * 1024 });
  });

  it('accepts a chunked body', async () => {
    const body = new Blob([BODY]).stream();
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(`${await app.getUrl()}/messages`, { method: 'POST', headers, body, duplex: 'half' });
    expect(response.status).toBe(200);
    expect(engine.logs.get('order.created')?.payloads[0]?.toString()).toContain(
      '"content":{"amount":1.0},"timestamp":',
    );
  });

  it("leaves the application's own routes alone", async () => {
    expect((await post('/orders', BODY)).body).toEqual({
      received: { topic: 'order.created', content: { amount: 1 } },
    });
    expect((await post('/orders', BODY, 'application/x-ndjson')).status).toBe(415);
  });
});

it('An embedded broker on Fastify with HTTP/2 rejects a body that is too large', async () => {
  const adapter = new FastifyAdapter({ http2: true } as object);
  const { app, port } = await brokerApplication({
    engine: new MemoryEngine(),
    adapter,
    broker: { message: { maxBytes: 1000 } },
  });
  const client = connect(`http://127.0.0.1:${port}`);
  const stream = client.request({ ':method': 'POST', ':path': '/messages', 'content-type': 'application/json' });
  const responded = once(stream, 'response');
  stream.end(' '.repeat(5000));
  expect((await responded)[0]).toMatchObject({ ':status': 413 });
  client.destroy();
  await app.close();
});
