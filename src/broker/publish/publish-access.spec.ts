import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { INestApplication } from '@nestjs/common';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { NodeAdapter } from '@nestjs/platform-node';
import { ISSUER, signingKey, tokenSettings } from '../../../test/support/access.js';
import { brokerApplication } from '../../../test/support/broker-application.js';
import { recordingLogger } from '../../../test/support/disk-queue.js';
import { fastPathAdapter } from '../../../test/support/fast-path-adapter.js';
import { MemoryEngine } from '../../../test/support/memory-engine.js';
import { producers } from '../../../test/support/producers.js';
import { RawHttp } from '../../../test/support/raw-http.js';
import { temporaryDirectories } from '../../../test/support/temporary-directory.js';
import { until } from '../../../test/support/until.js';
import { Authenticator, authProviders } from '../auth/index.js';
import { HealthModule } from '../operations/health/index.js';
import { OPERATIONS_SETTINGS, operationsSettings } from '../settings/index.js';
import { PublishBodyReader } from './index.js';

// In this order, a producer closes before its spool is removed. Otherwise it logs errors with a random path.
const openProducer = producers();
const newDirectory = temporaryDirectories();
const key = signingKey('one');
const message = (topic: string): object => ({ topic, content: 1 });

describe.each([
  ['Express', () => undefined],
  ["the broker's adapter", fastPathAdapter],
  ['Node', () => new NodeAdapter()],
  ['Fastify', () => new FastifyAdapter()],
])('publishing with authentication on %s', (_name, adapter) => {
  const { logger, log } = recordingLogger();
  let [app, port, url] = [undefined as unknown as INestApplication, 0, ''];

  beforeAll(async () => {
    const jwksFile = join(await newDirectory(), 'jwks.json');
    await writeFile(jwksFile, JSON.stringify({ keys: [key.jwk] }));
    const tokens = [
      tokenSettings('shop', ['publish:order.*']),
      tokenSettings('root', ['admin']),
      tokenSettings('slow', ['publish:**'], { perSecond: 1 }),
    ];
    const useValue = operationsSettings({ auth: { tokens, jwt: { ...ISSUER, jwksFile } } }, 'the test');
    const providers = [{ provide: OPERATIONS_SETTINGS, useValue }, ...authProviders];
    const access = { module: class Access {}, global: true, providers, exports: [Authenticator] };
    const metadata = { imports: [access, HealthModule] };
    ({ app, port, url } = await brokerApplication({
      engine: new MemoryEngine(),
      adapter: adapter(),
      metadata,
      logger,
    }));
  });
  afterAll(async () => {
    await app.close();
  });

  async function post(
    path: string,
    token: string | undefined,
    body: object,
  ): Promise<{ status: number; headers: Headers; body: unknown }> {
    const headers = { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }) };
    const response = await fetch(url + path, { method: 'POST', headers, body: JSON.stringify(body) });
    const text = await response.text();
    expect(text + inspect([...response.headers])).not.toMatch(/secret-of|eyJ/);
    return { status: response.status, headers: response.headers, body: JSON.parse(text) };
  }

  it.each(['/messages', '/messages/batch', '/messages?a=1'])(
    'responds to %s with 401 before the body',
    async (path) => {
      const forged = await signingKey('one').sign();
      for (const header of ['', 'authorization: Bearer secret-of-nobody\r\n', `authorization: Bearer ${forged}\r\n`]) {
        const client = await RawHttp.to(port);
        client.send(
          `POST ${path} HTTP/1.1\r\nhost: a\r\n${header}` +
            'content-type: application/json\r\ncontent-length: 900000\r\n\r\n{',
        );
        const response = await client.answer();
        expect([response?.status, response?.headers.get('www-authenticate')]).toEqual([
          401,
          expect.stringMatching(/^Bearer /),
        ]);
        expect(app.get(PublishBodyReader).pending.bytes).toBe(0);
        client.socket.destroy();
      }
    },
  );

  it('stores a message only within the scopes of its token', async () => {
    expect((await post('/messages', undefined, message('order.one'))).status).toBe(401);
    expect((await post('/messages', 'secret-of-root', message('order.one'))).status).toBe(403);
    expect(await post('/messages', 'secret-of-shop', message('user.one'))).toMatchObject({
      status: 403,
      body: { acknowledgement: 'NACK', reason: expect.stringContaining('user.one') },
    });
    expect((await post('/messages', 'secret-of-shop', message('order.one'))).body).toMatchObject({ offset: 0 });
    expect(
      (await post('/messages', await key.sign({ scope: 'publish:user.*' }), message('user.one'))).body,
    ).toMatchObject({ offset: 0 });
  });

  it('checks each message of a batch', async () => {
    const token = await key.sign({ scope: 'publish:order.*' });
    expect(await post('/messages/batch', token, ['order.two', 'user.two', 'order.two'].map(message))).toMatchObject({
      status: 403,
      body: [{ offset: 0 }, { status: 403, acknowledgement: 'NACK' }, { offset: 1 }],
    });
  });

  it('counts the messages of a batch against the rate', async () => {
    const batch = Array.from({ length: 1000 }, () => message('slow'));
    expect((await post('/messages/batch', 'secret-of-slow', batch)).status).toBe(200);
    for (const refused of [
      await post('/messages/batch', 'secret-of-slow', batch),
      await post('/messages', 'secret-of-slow', message('slow')),
    ]) {
      expect(refused.status).toBe(429);
      expect(Number(refused.headers.get('retry-after'))).toBeGreaterThan(500);
    }
    expect((await post('/messages', await key.sign({ scope: 'publish:slow' }), message('slow'))).body).toMatchObject({
      offset: 1000,
    });
  });

  it('leaves the health routes open', async () => {
    expect((await fetch(`${url}/health/live`)).status).toBe(200);
  });

  it('fails a producer with a wrong token, without repeating it', async () => {
    const producer = await openProducer({ broker: url, token: 'secret-of-nobody' });
    const error: unknown = await producer.produce('order.three', 1).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ status: 401, reason: 'the token is unknown' });
    expect(inspect(error, { depth: 9 })).not.toContain('secret-of');
  });

  it("keeps a producer's messages in the spool through 401 and 403", async () => {
    const dir = await newDirectory();
    let token = 'secret-of-nobody';
    const backoff = { initialMs: 1, maxMs: 5 };
    const producer = await openProducer({ broker: url, token: () => token, spool: { dir }, backoff, logger });
    const results = await producer.produceBatch([1, 2].map((content) => ({ topic: 'order.four', content })));
    expect(results).toMatchObject([{ receipt: { outcome: 'spooled' } }, { receipt: { outcome: 'spooled' } }]);
    await until(() => log.some((line) => line.includes('rejected with 401')));
    token = 'secret-of-root';
    await until(() => log.some((line) => line.includes('rejected with 403')));
    token = 'secret-of-shop\n';
    await until(() => producer.spoolDepth === 0);
    expect((await post('/messages', 'secret-of-shop', message('order.four'))).body).toMatchObject({ offset: 2 });
    expect((await readdir(dir)).join()).not.toContain('dead');
  });

  it('has logged no token in all of this', () => {
    expect(log.join()).not.toMatch(/secret-of|eyJ/);
  });
});
