import { once } from 'node:events';
import { cp, mkdir, truncate } from 'node:fs/promises';
import { request as httpRequest, type ClientRequest, type IncomingMessage } from 'node:http';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it } from '@jest/globals';
import { brokerProcesses, type BrokerProcess, type BrokerProcessOptions } from '../support/broker-process.js';
import { fileEngine, readTexts } from '../support/file-engine.js';
import { RawHttp } from '../support/raw-http.js';
import { snapshot, temporaryDirectories } from '../support/temporary-directory.js';
import { silence, status, TestConsumer } from '../support/test-consumer.js';

/** Number of startups to interrupt, at moments spread over the startup time. */
const INTERRUPTED_STARTUPS = 10;

const { spawn, start } = brokerProcesses();
const newDirectory = temporaryDirectories();
const stops: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const stop of stops.splice(0).toReversed()) await stop();
});

/** The error output and exit code of a broker that fails to start. */
async function startupFailure(options: BrokerProcessOptions): Promise<{ code: number | null; message: string }> {
  const broker = await spawn(options);
  const { code } = await broker.ended();
  expect(broker.output).not.toContain('is ready');
  return { code, message: broker.errors };
}

/** Sends half of a publish and waits until the broker has its headers, so that shutdown has to wait for it. */
async function startPartialPublish({ url }: BrokerProcess): Promise<{ request: ClientRequest; rest: string }> {
  const { hostname, port } = new URL(url);
  const body = '{"topic":"order.created","content":"in flight"}';
  const headers = { 'content-type': 'application/json', 'content-length': body.length, expect: '100-continue' };
  const request = httpRequest({ hostname, port, method: 'POST', path: '/messages', headers });
  request.write(body.slice(0, 10));
  await once(request, 'continue');
  return { request, rest: body.slice(10) };
}

const dispatcherConfig = (name: string, url: string, patterns: string): string =>
  `    - { name: ${name}, host: '${url}', patterns: ['${patterns}'], timeout-ms: 60000, backoff: { initial-ms: ` +
  '10, max-ms: 50 } }';

describe('the broker process', () => {
  it('prints one ready line, serves health checks, and exits with 0 on SIGTERM', async () => {
    const cwd = await newDirectory();
    const broker = await start({ cwd });
    expect(
      broker.output.match(/mmmq is ready on http:\/\/127\.0\.0\.1:\d+ with the data directory .*\/data\n/g),
    ).toHaveLength(1);
    expect((await fetch(`${broker.url}/health/live`)).status).toBe(200);
    const ready = await fetch(`${broker.url}/health/ready`);
    expect([ready.status, await ready.json()]).toMatchObject([
      200,
      { status: 'ok', info: { broker: { status: 'up' } } },
    ]);
    const published = await broker.publish({ topic: 'order.created', content: 1 });
    expect([published.status, published.headers.get('x-powered-by'), published.headers.get('etag')]).toEqual([
      200,
      null,
      null,
    ]);
    expect(await broker.end('SIGTERM')).toEqual({ code: 0, signal: null });
    expect(broker.errors).toBe('');
  });

  it('logs its first ten dispatchers at startup', async () => {
    const config = [
      'mmmq:',
      '  dispatchers:',
      ...[...Array(12).keys()].map((n) => dispatcherConfig(`d${n}`, `http://127.0.0.1:1/${n}`, 'a.**')),
    ];
    const broker = await start({ cwd: await newDirectory(), config: config.join('\n') });
    const named = [...Array(10).keys()].map((n) => `d${n} delivers a.** to http://127.0.0.1:1/${n}`);
    expect(broker.output).toContain(` LOG [Dispatcher] 12 dispatchers: ${named.join('; ')}; and 2 more\n`);
    await broker.end();

    const without = await start({ cwd: await newDirectory() });
    expect(without.output).toContain('[Dispatcher] no dispatchers: messages are stored but not delivered\n');
  });

  it('exits with 0 on SIGINT too', async () => {
    const broker = await start({ cwd: await newDirectory() });
    expect(await broker.end('SIGINT')).toEqual({ code: 0, signal: null });
  });

  it('handles signals before it loads anything else, and exits with 0 while loading', async () => {
    // When the first listener is added, this reports whether main.js has loaded Nest and then sends the signal.
    const watch = `
      process.on('newListener', function report(event) {
        if (event !== 'SIGTERM') return;
        process.off('newListener', report);
        console.log('nest is loaded: ' + (Reflect.getMetadata !== undefined));
        setImmediate(() => process.kill(process.pid, 'SIGTERM'));
      });`;
    const nodeArguments = ['--import', `data:text/javascript,${encodeURIComponent(watch)}`];
    const broker = await spawn({ cwd: await newDirectory(), nodeArguments });
    expect(await broker.ended()).toEqual({ code: 0, signal: null });
    expect([broker.output, broker.errors]).toEqual([
      'nest is loaded: false\nmmmq stops on SIGTERM, before it was ready\n',
      '',
    ]);
  });

  it('exits with 0 on a signal at any moment of startup', async () => {
    // Gives startup some topics to recover.
    const cwd = await newDirectory();
    const { engine } = fileEngine(join(cwd, 'data'));
    await engine.open();
    for (let topic = 0; topic < 40; topic += 1)
      await (await engine.create(`topic.${topic}`)).append([Buffer.from('{}')]);
    await engine.close();
    const reportHandler = `
      import { writeSync } from 'node:fs';
      process.on('newListener', (event) => {
        if (event === 'SIGTERM') queueMicrotask(() => writeSync(1, 'handler installed'));
      });`;
    const nodeArguments = ['--import', `data:text/javascript,${encodeURIComponent(reportHandler)}`];
    const startedAtMs = performance.now();
    await (await start({ cwd, nodeArguments })).end('SIGKILL');
    const startMs = performance.now() - startedAtMs;
    for (let round = 0; round < INTERRUPTED_STARTUPS; round += 1) {
      const broker = await spawn({ cwd, nodeArguments });
      // The wait only spreads the signals. The expectation holds at every moment.
      await sleep((startMs * round) / INTERRUPTED_STARTUPS);
      const signal = round % 2 === 0 ? 'SIGTERM' : 'SIGINT';
      const end = await broker.end(signal);
      // No handler exists until Node starts running the program.
      const isHandled = end.signal === null || broker.output.includes('handler installed');
      expect([round, end, broker.errors]).toEqual([
        round,
        isHandled ? { code: 0, signal: null } : { code: null, signal },
        '',
      ]);
    }
  });

  it('delivers exactly the remaining messages of the golden directory to its two dispatchers', async () => {
    const cwd = await newDirectory();
    await cp(join(import.meta.dirname, '../golden/mmmq/data'), join(cwd, 'data'), { recursive: true });
    const [orders, audit] = [await TestConsumer.start(), await TestConsumer.start()];
    stops.push(
      () => orders.stop(),
      () => audit.stop(),
    );
    const config = [
      'mmmq:',
      '  broker: { segment: { max-bytes: 400 } }',
      '  dispatchers:',
      dispatcherConfig('order-dispatcher', orders.url, 'order.**'),
      dispatcherConfig('audit-dispatcher', audit.url, '**'),
    ].join('\n');
    const broker = await start({ cwd, config });
    for (const consumer of [orders, audit]) await consumer.until((all) => all.length === 5);
    await broker.end('SIGTERM');
    const { engine } = fileEngine(join(cwd, 'data'), { segmentMaxBytes: 400 });
    const topics = await engine.open();
    const topic = topics.find((candidate) => candidate.topic === 'order.created');
    const stored = topic === undefined ? [] : await readTexts(topic, 5);
    for (const consumer of [orders, audit]) {
      expect(consumer.received.map((delivery) => [delivery.topic, delivery.offset])).toEqual(
        [5, 6, 7, 8, 9].map((offset) => ['order.created', offset]),
      );
      expect(consumer.received.map((delivery) => delivery.body)).toEqual(stored);
    }
    await engine.close();
  });

  it.each([
    ['mmmq:\n  broker: { segment: { max-byte: 1 } }', {}, /mmmq\.broker\.segment\.max-byte.*config\/mmmq\.yaml:2/],
    [
      'mmmq:\n  broker: { segment: { max-bytes: lots } }',
      {},
      /mmmq\.broker\.segment\.max-bytes = "lots": must be an integer.*config\/mmmq\.yaml:2/,
    ],
    ['server: { port: 65536 }', { SERVER_PORT: '' }, /SERVER_PORT/],
    [
      '',
      { SERVER_PORT: '80a' },
      /server\.port = "80a": must be an integer from 0 to 65535 \(environment variable SERVER_PORT\)/,
    ],
    ['', { MMMQ_BROKER_STORAGE_ROOTDIR: 'x' }, /MMMQ_BROKER_STORAGE_ROOTDIR/],
    ['', { MMMQ_CONFIG_FILE: 'not-there.yaml' }, /not-there\.yaml/],
    ['', { SERVER_HOST: '203.0.113.7' }, /EADDRNOTAVAIL.*set server\.host/],
  ])('fails to start with invalid settings: %j %j', async (config, env, expected) => {
    const { code, message } = await startupFailure({ cwd: await newDirectory(), config, env: { ...env } });
    expect(code).toBe(1);
    expect(message).toMatch(/^mmmq: /);
    expect(message).toMatch(expected);
    expect(message).not.toMatch(/\n\s+at /);
  });

  it('fails to start on a port that is in use, and names it', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const { code, message } = await startupFailure({ cwd: await newDirectory(), env: { SERVER_PORT: String(port) } });
    server.close();
    expect(code).toBe(1);
    expect(message).toBe(
      `mmmq: listen EADDRINUSE: address already in use 127.0.0.1:${port}: another process is using the port; ` +
        'set --port, server.port or SERVER_PORT\n',
    );
  });

  it("fails to start on another broker's data directory, without disturbing that broker", async () => {
    const cwd = await newDirectory();
    const broker = await start({ cwd });
    await broker.publish({ topic: 'order.created', content: 1 });
    const before = await snapshot(join(cwd, 'data'));
    const { code, message } = await startupFailure({ cwd });
    expect(code).toBe(1);
    expect(message).toContain(`in use by another broker (process ${broker.pid})`);
    expect(await snapshot(join(cwd, 'data'))).toEqual(before);
    expect((await broker.publish({ topic: 'order.created', content: 2 })).status).toBe(200);
  });

  it('fails to start on a corrupt directory, names the file and changes nothing', async () => {
    const cwd = await newDirectory();
    await cp(join(import.meta.dirname, '../golden/mmmq/data'), join(cwd, 'data'), { recursive: true });
    await truncate(join(cwd, 'data/order.created/0000000000000000005.mmm'), 400);
    const before = await snapshot(join(cwd, 'data'));
    const { code, message } = await startupFailure({ cwd });
    expect(code).toBe(1);
    expect(message).toMatch(
      /nothing in it was changed:\n {2}\S*order\.created\/0{18}5\.mmm, byte 372: .*\n *run "npx mmmq repair /,
    );
    expect(await snapshot(join(cwd, 'data'))).toEqual(before);
  });

  it('on shutdown finishes a publish in flight, exits despite keep-alive, and keeps what it ACKed', async () => {
    const cwd = await newDirectory();
    const broker = await start({ cwd });
    // One idle keep-alive client, and one with an incomplete request.
    await broker.publish({ topic: 'order.created', content: 'first' });
    const { request, rest } = await startPartialPublish(broker);
    broker.kill('SIGTERM');
    await broker.printed(/mmmq stops on SIGTERM/);
    request.end(rest);
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    response.resume();
    expect(await broker.ended()).toEqual({ code: 0, signal: null });
    const { engine } = fileEngine(join(cwd, 'data'));
    const [topic] = await engine.open();
    const stored = topic === undefined ? [] : await readTexts(topic);
    expect(stored).toHaveLength(response.statusCode === 200 ? 2 : 1);
    await engine.close();
  });

  it('exits immediately with 1 on a second signal, without responding to a publish in flight', async () => {
    const broker = await start({ cwd: await newDirectory() });
    const { request } = await startPartialPublish(broker);
    const broken = once(request, 'error');
    broker.kill('SIGTERM');
    await broker.printed(/mmmq stops on SIGTERM/);
    // Signals in quick succession count as one, so keep sending.
    const resending = setInterval(() => broker.kill('SIGINT'), 100);
    expect(await broker.ended().finally(() => clearInterval(resending))).toEqual({ code: 1, signal: null });
    expect(await broken).toMatchObject([{ code: 'ECONNRESET' }]);
  });

  it('treats two simultaneous signals as one, and still drains', async () => {
    const broker = await start({ cwd: await newDirectory() });
    const { request, rest } = await startPartialPublish(broker);
    broker.kill('SIGINT');
    broker.kill('SIGTERM');
    await broker.printed(/mmmq stops on /);
    request.end(rest);
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    response.resume();
    expect(await broker.ended()).toEqual({ code: 0, signal: null });
  });

  it.each([
    ['an exception', "throw new Error('not caught')"],
    ['a rejection', "void Promise.reject(new Error('not caught'))"],
  ])('exits with 1 and one message after %s that is not handled', async (_what, mistake) => {
    const module = `data:text/javascript,${encodeURIComponent(`process.once('SIGUSR2', () => { ${mistake}; });`)}`;
    const broker = await start({ cwd: await newDirectory(), nodeArguments: ['--import', module] });
    expect(await broker.end('SIGUSR2')).toEqual({ code: 1, signal: null });
    expect(broker.errors).toMatch(/^mmmq: Error: not caught\n( {4}at .*\n)+$/);
  });

  it.each([
    ['of the wrong type', 'text/plain', 'x'],
    ['too large', 'application/json', ' '.repeat(2_000)],
    ['not JSON', 'application/json', 'x'],
  ])('survives a client that pipelines publishes that are %s and resets the connection', async (_what, type, body) => {
    const broker = await start({
      cwd: await newDirectory(),
      config: 'mmmq: { broker: { message: { max-bytes: 1024 } } }',
    });
    for (let round = 0; round < 20; round += 1) {
      // Alternates between the direct route and the Express router.
      const path = round % 2 === 0 ? '/messages' : '/messages/';
      const http = await RawHttp.to(Number(new URL(broker.url).port));
      const head = `POST ${path} HTTP/1.1\r\nhost: x\r\ncontent-type: ${type}\r\ncontent-length: ${body.length}`;
      http.send(`${head}\r\n\r\n${body}`.repeat(3));
      http.socket.resetAndDestroy();
      expect((await broker.publish({ topic: 'order.created', content: round })).status).toBe(200);
    }
    expect(await broker.end('SIGTERM')).toEqual({ code: 0, signal: null });
  });

  it('keeps acknowledging and retrying after its log pipe closes, and exits with 0', async () => {
    const cwd = await newDirectory();
    const consumer = await TestConsumer.start(status(500));
    stops.push(() => consumer.stop());
    const config = ['mmmq:', '  dispatchers:', dispatcherConfig('orders', consumer.url, '**')].join('\n');
    const broker = await start({ cwd, config });
    broker.closeOutputs();
    // Each failed attempt is logged before the next one.
    expect((await broker.publish({ topic: 'order.created', content: 1 })).status).toBe(200);
    const delivered = consumer.until((all) => all.length === 3).then(() => 'tried three times');
    expect(await Promise.race([delivered, broker.ended()])).toBe('tried three times');
    expect((await broker.publish({ topic: 'order.created', content: 2 })).status).toBe(200);
    expect(await broker.end('SIGTERM')).toEqual({ code: 0, signal: null });
  });

  it('exits in time although a consumer hangs, and redelivers the message after a restart', async () => {
    const cwd = await newDirectory();
    const consumer = await TestConsumer.start(silence);
    stops.push(() => consumer.stop());
    const config = ['mmmq:', '  dispatchers:', dispatcherConfig('orders', consumer.url, '**')].join('\n');
    const broker = await start({ cwd, config });
    await broker.publish({ topic: 'order.created', content: 1 });
    await consumer.until((all) => all.length === 1);
    expect(await broker.end('SIGTERM')).toEqual({ code: 0, signal: null });
    await start({ cwd, config });
    const deliveries = await consumer.until((all) => all.length === 2);
    expect(deliveries.map(({ offset, attempt }) => [offset, attempt])).toEqual([
      [0, 1],
      [0, 1],
    ]);
  });

  it('listens only on loopback by default', async () => {
    const broker = await start({ cwd: await newDirectory() });
    expect(new URL(broker.url).hostname).toBe('127.0.0.1');
    const everywhere = await start({ cwd: await newDirectory(), env: { SERVER_HOST: '::1' } });
    expect(everywhere.url).toMatch(/^http:\/\/\[::1\]:\d+$/);
    expect((await everywhere.publish({ topic: 't', content: 1 })).status).toBe(200);
  });

  it('creates its data directory at the configured path', async () => {
    const cwd = await newDirectory();
    await mkdir(join(cwd, 'elsewhere'));
    const broker = await start({ cwd, env: { MMMQ_BROKER_STORAGE_ROOT_DIR: './elsewhere/messages' } });
    await broker.publish({ topic: 'order.created', content: 1 });
    expect(Object.keys(await snapshot(join(cwd, 'elsewhere')))).toContain(
      'messages/order.created/0000000000000000000.mmm',
    );
  });
});
