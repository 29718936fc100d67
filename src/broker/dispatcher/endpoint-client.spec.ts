import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { connect, type AddressInfo, type Socket } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { Webhook } from 'standardwebhooks';
import { ControlFixture } from '../../../test/support/dispatcher-control.js';
import { selfSigned } from '../../../test/support/self-signed.js';
import { ack, answer, nack, status } from '../../../test/support/test-consumer.js';
import { until } from '../../../test/support/until.js';
import { signatureProblem } from '../../clients/consumer/signature.verifier.js';
import { ExactUrl, TopicPattern } from '../../foundation/core/index.js';
import { UndiciConsumerClient } from './consumer-client/index.js';
import { Dispatcher } from './dispatcher.js';

const FAST = { initialMs: 1, maxMs: 1 };
const OLD = `whsec_${Buffer.alloc(24, 1).toString('base64')}`;
const NEW = Buffer.alloc(32, 2).toString('base64');

const fixture = new ControlFixture();
const store = (...messages: object[]) =>
  fixture.engine.withTopic(
    'order.a',
    messages.map((message) => Buffer.from(JSON.stringify({ topic: 'order.a', content: 1, ...message }))),
  );

/** Runs the dispatcher until it has finished `count` messages. */
async function deliver(count: number, settings: object, secrets = {}) {
  const broker = await fixture.start({ dispatchers: [fixture.definition({ backoff: FAST, ...settings })], secrets });
  await until(() => broker.registry.get('billing')?.subscriptions[0]?.nextOffset === count);
  return (await broker.service.get('billing')).counters;
}

describe('an endpoint', () => {
  it('acknowledges with any 2xx but a NACK, under answer: status', async () => {
    store({}, {}, {}, {}, {});
    const bodies = ['', 'OK', 'x'.repeat(200_000), '{"acknowledgement":"NACK","retry":false}', '[]'];
    fixture.respond = ({ offset, attempt }, response) =>
      answer(response, offset === 4 && attempt === 1 ? 302 : 202, bodies[offset]);
    expect(await deliver(5, { answer: 'status' })).toMatchObject({ delivered: 4, deadLettered: 1, improper: 1 });
    expect(fixture.consumer.offsets).toEqual([0, 1, 2, 3, 4, 4]);
  });

  it('gets the exact URL, the headers, and the exact content with a signature for each secret', async () => {
    const content = '{"n": 12345678901234567890, "é": 1.0}';
    fixture.engine.withTopic('order.a', [Buffer.from(`{"topic":"order.a","content":${content},"id":"m1"}`)]);
    fixture.respond = (message, response) => (message.attempt === 1 ? status(500) : ack)(message, response);
    const headers = { Authorization: { secret: 'token' }, 'X-Source': 'shop' };
    const url = `${fixture.consumer.url}/hooks/?a=1&b=%20`;
    const settings = { host: undefined, url, body: 'content', headers, signingSecrets: ['old', 'new'] };
    await deliver(1, settings, { token: 'Bearer abc\n', old: OLD, new: NEW });
    const [first, second] = fixture.consumer.received;
    expect(second).toMatchObject({
      url: '/hooks/?a=1&b=%20',
      body: content,
      headers: { authorization: 'Bearer abc', 'x-source': 'shop', 'mmmq-message-id': 'm1' },
    });
    expect(second.headers['webhook-id']).toBe(first.headers['webhook-id']);
    for (const secret of [OLD, NEW]) expect(new Webhook(secret).verify(second.body, second.headers)).toBeDefined();
  });

  it('fails the startup if a secret is missing or malformed', async () => {
    const dispatchers = [fixture.definition({ signingSecrets: ['key'] })];
    await expect(fixture.start({ dispatchers })).rejects.toThrow(
      'signingSecrets: the secret in signingSecrets is not in',
    );
    await expect(fixture.start({ dispatchers, secrets: { key: 'short' } })).rejects.toThrow('must be at least 24');
  });

  it('can be given to new Dispatcher, which does not print its query', () => {
    const [url, patterns] = [ExactUrl.of('https://a.example/b?c=d'), [TopicPattern.of('**')]];
    expect(String(new Dispatcher('a', url, patterns, { answer: 'status' }).host)).toBe('https://a.example/b');
    const options = { proxy: true, client: new UndiciConsumerClient() };
    expect(() => new Dispatcher('a', url, patterns, options)).toThrow('proxy: must not be set together with client');
  });
});

describe('webhook-id', () => {
  const SIGNED = { signingSecrets: ['key'], body: 'content' };
  const idOf = (text: string) => `msg_${createHash('sha256').update(text).digest('base64url')}`;
  const positionId = (offset: number) => idOf(`billing/order.a/${offset}`);
  const digestId = (offset: number) => {
    const stored = fixture.engine.logs.get('order.a').payloads[offset];
    return idOf(`billing/order.a/${offset}/digest=${createHash('sha256').update(stored).digest('base64url')}`);
  };
  const ids = () => fixture.consumer.received.map(({ headers }) => headers['webhook-id']);

  it.each([
    [{}, digestId],
    [{ webhookId: 'position' }, positionId],
    [{ body: 'message' }, positionId],
    [{ body: 'message', webhookId: 'digest' }, digestId],
  ])('follows the documented formula with %j, and a consumer verifies it', async (settings, expected) => {
    store({ timestamp: 5 });
    await deliver(1, { ...SIGNED, ...settings }, { key: NEW });
    expect(ids()).toEqual([expected(0)]);
    const [{ headers, body }] = fixture.consumer.received;
    const problemWith = (more: object) =>
      signatureProblem([Buffer.from(NEW, 'base64')], { ...headers, ...more }, Buffer.from(body), Date.now());
    expect([problemWith({}), problemWith({ 'mmmq-digest': 'other' })]).toEqual([undefined, expect.any(String)]);
  });

  it('stays the same for a message that may have been sent without a digest, also after a restart', async () => {
    store({}, {});
    await fixture.engine.logs.get('order.a').commit('billing', 1);
    fixture.respond = status(500);
    const dispatchers = [fixture.definition({ ...SIGNED, backoff: FAST })];
    await fixture.start({ dispatchers, secrets: { key: NEW } });
    await until(() => ids().length > 0);
    await fixture.engine.logs.get('order.a').append([Buffer.from('{"topic":"order.a","content":2}')]);
    await fixture.restart({ dispatchers: [] });
    fixture.respond = ack;
    await fixture.restart({ dispatchers, secrets: { key: NEW } });
    await until(() => fixture.consumer.offsets.includes(2));
    expect([...new Set(ids())]).toEqual([positionId(1), digestId(2)]);
  });
});

describe('maxAttempts', () => {
  it('gives up on a message that breaks the connection, and counts NACKs too', async () => {
    store({}, {}, {});
    fixture.respond = (message, response) => [() => response.destroy(), nack, ack][message.offset](message, response);
    expect(await deliver(3, { maxAttempts: 2 })).toMatchObject({ delivered: 1, deadLettered: 2 });
    expect(fixture.consumer.offsets).toEqual([0, 0, 1, 1, 2]);
    expect(fixture.deadLetters).toMatchObject([
      { offset: 0, attempts: 2, reason: expect.stringContaining('max-attempts (2) reached: connection') },
      { offset: 1, attempts: 2, reason: 'max-attempts (2) reached: NACK' },
    ]);
  });

  it('gives up only on the message that breaks a batch', async () => {
    store({}, {}, { content: 'poison' }, {});
    fixture.respond = ({ body }, response) => {
      const acks = JSON.parse(body).map(() => ({ acknowledgement: 'ACK' }));
      answer(response, body.includes('poison') ? 500 : 200, JSON.stringify(acks));
    };
    expect(await deliver(4, { maxAttempts: 1, batch: { maxMessages: 4 } })).toMatchObject({ delivered: 3 });
    expect(fixture.deadLetters).toMatchObject([{ offset: 2 }]);
  });
});

describe('a filter', () => {
  const filter = { headers: { Region: ['eu', 'uk'], tier: ['gold'] } };
  const gold = (region: string) => ({ headers: { region, tier: 'gold' } });

  it.each([
    [undefined, [1, 2, 6]],
    [{ maxMessages: 10 }, [1, 6]],
  ])('passes other messages unsent, with batch %j', async (batch, offsets) => {
    store({}, gold('eu'), gold('uk'), gold('EU'), { headers: { region: 'eu' } }, gold('us'), gold('eu'), {});
    fixture.respond = (message, response) => {
      if (batch === undefined) return ack(message, response);
      answer(response, 200, JSON.stringify(JSON.parse(message.body).map(() => ({ acknowledgement: 'ACK' }))));
    };
    expect(await deliver(8, { filter, batch })).toMatchObject({ delivered: 3, filtered: 5 });
    expect(fixture.consumer.offsets).toEqual(offsets);
  });
});

describe('a run-time dispatcher', () => {
  it('is blocked while its secret is gone, and loses nothing to maxAttempts', async () => {
    const request = fixture.definition({ headers: { key: { secret: 'token' } }, maxAttempts: 1 });
    const withSecret = { dispatchers: [], secrets: { token: 'abc' } };
    await (await fixture.start(withSecret)).service.put('billing', request);
    const broker = await fixture.restart({ dispatchers: [] });
    await broker.publish('order.a');
    await until(() => broker.registry.get('billing')?.subscriptions[0]?.lastProblem !== undefined);
    expect(await broker.service.get('billing')).toMatchObject({
      blocked: expect.stringContaining('the secret in headers'),
      lag: 1,
    });
    await expect(broker.service.put('other', { ...request, name: 'other' })).rejects.toMatchObject({ status: 400 });
    expect([fixture.sent, fixture.deadLetters]).toEqual([[], []]);
    await fixture.restart(withSecret);
    await until(() => fixture.sent.length === 1);
  });

  it('needs the host of its url to be allowed', async () => {
    const { service } = await fixture.start({ dispatchers: [], allowedHosts: [] });
    const put = service.put('billing', { url: `${fixture.consumer.url}/a`, patterns: ['**'] });
    await expect(put).rejects.toMatchObject({ status: 403, field: 'url' });
  });
});

describe('HTTPS', () => {
  const certificate = selfSigned('endpoint');
  const secrets = { ca: certificate.cert, other: selfSigned('other').cert };
  const before = process.env['HTTPS_PROXY'];
  const sockets: Socket[] = [];
  let servers: Server[];
  let tunnels: string[];
  let port: number;
  let proxyAddress: string;

  beforeEach(async () => {
    tunnels = [];
    // It fails a client that offers HTTP/2.
    const endpoint = createTlsServer({ ...certificate, ALPNProtocols: ['h2', 'http/1.1'] }, (request, response) =>
      request.resume().on('end', () => response.end()),
    );
    const proxy = createServer().on('connect', ({ url, headers }, socket) => {
      tunnels.push(url);
      const credentials = atob(headers['proxy-authorization']?.slice('Basic '.length) ?? '');
      if (credentials === 'silent:') return;
      if (credentials !== 'user:p@ss') return void socket.end('HTTP/1.1 407 No\r\n\r\n');
      const upstream = connect(port, '127.0.0.1', () => socket.write('HTTP/1.1 200 OK\r\n\r\n'));
      sockets.push(upstream.on('error', () => undefined));
      socket.pipe(upstream).pipe(socket);
    });
    servers = [endpoint, proxy];
    for (const server of servers) {
      server.on('connection', (socket) => sockets.push(socket.on('error', () => undefined)));
      await once(server.listen(0, '127.0.0.1'), 'listening');
    }
    port = (endpoint.address() as AddressInfo).port;
    proxyAddress = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    process.env['HTTPS_PROXY'] = `http://user:p%40ss@${proxyAddress}`;
  });

  afterEach(async () => {
    if (before === undefined) delete process.env['HTTPS_PROXY'];
    else process.env['HTTPS_PROXY'] = before;
    for (const socket of sockets.splice(0)) socket.destroy();
    await Promise.all(servers.map((server) => once(server.close(), 'close')));
  });

  const endpoint = (more: object) => ({
    host: undefined,
    url: `https://127.0.0.1:${port}/a`,
    answer: 'status',
    caSecret: 'ca',
    maxAttempts: 1,
    ...more,
  });

  it.each([false, true])('trusts a private CA, and uses the proxy only if asked: %s', async (proxy) => {
    store({}, {}, {});
    expect(await deliver(3, endpoint({ proxy }), secrets)).toMatchObject({ delivered: 3 });
    expect(tunnels).toEqual(proxy ? [`127.0.0.1:${port}`] : []);
  });

  it.each([
    [{ caSecret: undefined }, 'user:p%40ss', 'TLS connection failed'],
    [{ caSecret: 'other', proxy: true }, 'user:p%40ss', 'TLS connection failed'],
    [{ proxy: true }, 'user:wrong', 'the proxy refused the connection (PROXY_STATUS_407)'],
    [{ proxy: true, timeoutMs: 50 }, 'silent', 'no response within 50 ms'],
  ])('fails with %j as %s', async (settings, credentials, reason) => {
    process.env['HTTPS_PROXY'] = `http://${credentials}@${proxyAddress}`;
    store({});
    await deliver(1, endpoint(settings), secrets);
    expect(fixture.deadLetters).toMatchObject([{ reason: expect.stringContaining(reason) }]);
  });

  it('lets a run-time dispatcher use the proxy only for a host that needs no lookup to be allowed', async () => {
    store({});
    const lookUp = () => Promise.resolve([{ address: '127.0.0.1', family: 4 }]);
    const { service, registry } = await fixture.start({ dispatchers: [], secrets, lookUp });
    const request = { ...endpoint({ proxy: true }), patterns: ['order.**'] };
    const byName = service.put('billing', { ...request, url: `https://localhost:${port}/a` });
    await expect(byName).rejects.toMatchObject({ status: 403 });
    await service.put('billing', request);
    await until(() => registry.get('billing')?.subscriptions[0]?.counters.delivered === 1);
    expect(tunnels).toEqual([`127.0.0.1:${port}`]);
  });
});
