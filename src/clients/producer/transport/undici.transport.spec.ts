import { once } from 'node:events';
import { createServer as createHttpServer, type RequestListener, type Server } from 'node:http';
import { createSecureServer } from 'node:http2';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from '@jest/globals';
import { Agent, type Dispatcher } from 'undici';
import { closeNextSocket } from '../../../../test/support/closing-sockets.js';
import { selfSigned } from '../../../../test/support/self-signed.js';
import { Host } from '../../../foundation/core/index.js';
import { TransportError, UndiciTransport, type TransportAnswer } from './index.js';

const stops: (() => Promise<unknown> | void)[] = [];
afterEach(async () => {
  for (const stop of stops.splice(0).toReversed()) await stop();
});

/** @returns its URL */
async function serve(listener: RequestListener): Promise<string> {
  const server: Server = createHttpServer(listener);
  return listening(server);
}

async function listening(server: Server | ReturnType<typeof createServer>): Promise<string> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => sockets.add(socket));
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  stops.push(async () => {
    for (const socket of sockets) socket.destroy();
    server.close();
    await once(server, 'close');
  });
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function transportTo(url: string, agent?: Dispatcher): UndiciTransport {
  const transport = new UndiciTransport(Host.of(url), { connections: 2, connectTimeoutMs: 10_000, agent });
  stops.push(() => transport.close());
  return transport;
}

function send(
  transport: UndiciTransport,
  signal: AbortSignal = new AbortController().signal,
): Promise<TransportAnswer> {
  return transport.send({
    path: '/messages',
    headers: { 'content-type': 'application/json', a: 'b' },
    body: Buffer.from('{"a":1}'),
    signal,
  });
}

describe('UndiciTransport', () => {
  it('uses HTTP/1.1 with a server that offers HTTP/2', async () => {
    const pair = selfSigned('broker');
    const server = createSecureServer({ ...pair, allowHTTP1: true }, (request, response) =>
      response.end(request.httpVersion),
    );
    const host = Host.of((await listening(server)).replace('http:', 'https:'));
    const transport = new UndiciTransport(host, { connections: 2, connectTimeoutMs: 10_000, ca: pair.cert });
    stops.push(() => transport.close());
    expect((await send(transport)).body.toString()).toBe('1.1');
  });

  it('fails a request whose socket closes while it connects, and connects again', async () => {
    const transport = transportTo(await serve((_request, response) => response.end()));
    closeNextSocket();
    await expect(send(transport)).rejects.toThrow(TransportError);
    expect((await send(transport)).status).toBe(200);
  });

  it("posts the bytes under the broker's path and returns the complete response", async () => {
    const received: unknown[] = [];
    const url = await serve((request, response) => {
      request
        .setEncoding('utf8')
        .on('data', (body: string) => received.push([request.method, request.url, request.headers['a'], body]));
      request.on('end', () => response.writeHead(507, { 'retry-after': '3' }).end('{"b":2}'));
    });
    const { status, headers, body } = await send(transportTo(`${url}/api/`));
    expect([status, headers['retry-after'], body.toString()]).toEqual([507, '3', '{"b":2}']);
    expect(received).toEqual([['POST', '/api/messages', 'b', '{"a":1}']]);
  });

  it('skips unrequested 1xx responses, also on a reused connection', async () => {
    const url = await serve((_request, response) => {
      response.writeContinue();
      response.writeProcessing();
      response.writeEarlyHints({ link: '</a>; rel=preload' });
      response.writeContinue();
      response.end('HTTP/1.1 100 Continue');
    });
    const transport = transportTo(url);
    for (let count = 0; count < 4; count += 1) {
      const { status, body } = await send(transport);
      expect([status, body.toString()]).toEqual([200, 'HTTP/1.1 100 Continue']);
    }
  });

  it('accepts spaces after the content-length', async () => {
    const url = await serve((_request, response) => response.writeHead(200, { 'content-length': '2    ' }).end('ok'));
    const transport = transportTo(url);
    for (let count = 0; count < 3; count += 1) {
      const { status, body } = await send(transport);
      expect([status, body.toString()]).toEqual([200, 'ok']);
    }
  });

  it('does not follow redirects', async () => {
    let requests = 0;
    const url = await serve((_request, response) => {
      requests += 1;
      response.writeHead(307, { location: '/elsewhere' }).end();
    });
    expect((await send(transportTo(url))).status).toBe(307);
    expect(requests).toBe(1);
  });

  it('reports that nothing was written when it cannot connect', async () => {
    const server = createServer();
    const url = await listening(server);
    await stops.pop()?.();
    await expect(send(transportTo(url))).rejects.toMatchObject({
      written: false,
      reason: 'connection refused (ECONNREFUSED)',
    });
  });

  it.each([
    ['before the response', (socket: Socket) => socket.destroy()],
    [
      'in the middle of the response',
      (socket: Socket) => socket.end('HTTP/1.1 200 OK\r\ncontent-length: 50\r\n\r\n{"ack'),
    ],
    ['with a reset', (socket: Socket) => socket.resetAndDestroy()],
    ['after an invalid response', (socket: Socket) => socket.end('hello\r\n')],
  ])('reports the request as written when the connection ends %s', async (_when, end) => {
    const url = await listening(
      createServer((socket) => socket.on('error', () => undefined).once('data', () => end(socket))),
    );
    const error = await send(transportTo(url)).catch((failure: unknown) => failure);
    expect(error).toBeInstanceOf(TransportError);
    expect((error as TransportError).written).toBe(true);
  });

  it('aborts an attempt immediately and closes its connection', async () => {
    const closed: Promise<unknown>[] = [];
    let markStarted = (): void => undefined;
    const started = new Promise<void>((resolve) => (markStarted = resolve));
    const url = await serve((request) => {
      closed.push(once(request.socket, 'close'));
      markStarted();
    });
    const end = new AbortController();
    const sent = send(transportTo(url), end.signal).catch((error: unknown) => error);
    await started;
    end.abort();
    expect(await sent).toMatchObject({ written: true, reason: 'aborted' });
    await closed[0];
  });

  it('sends nothing for an attempt aborted before it had a connection', async () => {
    let requests = 0;
    const url = await serve((_request, response) => {
      requests += 1;
      response.end('ok');
    });
    const end = new AbortController();
    const transport = transportTo(url);
    const sent = send(transport, end.signal).catch((error: unknown) => error);
    end.abort();
    expect(await sent).toMatchObject({ written: false });
    expect((await send(transport)).status).toBe(200);
    expect(requests).toBe(1);
  });

  it('rejects a response larger than any broker sends', async () => {
    const url = await serve((_request, response) =>
      response.writeHead(200, { 'content-length': 5_000_000 }).end(Buffer.alloc(5_000_000)),
    );
    await expect(send(transportTo(url))).rejects.toMatchObject({
      written: true,
      reason: 'the response is larger than 4194304 bytes',
    });
    const chunked = await serve((_request, response) => {
      for (let chunk = 0; chunk < 50; chunk += 1) response.write(Buffer.alloc(100_000));
      response.end();
    });
    await expect(send(transportTo(chunked))).rejects.toMatchObject({
      written: true,
      reason: 'the response is larger than 4194304 bytes',
    });
  });

  it.each([
    [{}, 'mmmq'],
    [{ 'user-agent': 'orders/2' }, 'orders/2'],
  ])('identifies itself, given the headers %j, as %s', async (headers, userAgent) => {
    const url = await serve((request, response) => response.end(request.headersDistinct['user-agent']?.join()));
    const { signal } = new AbortController();
    const { body } = await transportTo(url).send({ path: '/messages', headers, body: Buffer.from('1'), signal });
    expect(body.toString()).toBe(userAgent);
  });

  // Version 6 knows only the older methods of a handler.
  it.each(['undici-6', 'undici-7'])('works with an agent of %s', async (name) => {
    const older: Dispatcher = new (await import(name)).Agent();
    stops.push(() => older.close());
    const url = await serve((_request, response) => response.writeHead(429, { 'Retry-After': '3' }).end('later'));
    const { status, headers, body } = await send(transportTo(url, older));
    expect([status, headers['retry-after'], body.toString()]).toEqual([429, '3', 'later']);
    const closing = await serve((request) => request.socket.destroy());
    await expect(send(transportTo(closing, older))).rejects.toMatchObject({
      written: true,
      reason: expect.stringContaining('connection lost'),
    });
  });

  it('uses a given agent and leaves it open', async () => {
    const agent = new Agent();
    stops.push(() => agent.close());
    const url = await serve((_request, response) => response.end('ok'));
    const transport = transportTo(url, agent);
    expect((await send(transport)).status).toBe(200);
    await transport.close();
    expect((await send(transportTo(url, agent))).status).toBe(200);
  });
});
