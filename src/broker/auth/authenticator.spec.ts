import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { SignJWT, UnsecuredJWT } from 'jose';
import { ISSUER, signingKey, tokenSettings } from '../../../test/support/access.js';
import { recordingLogger } from '../../../test/support/disk-queue.js';
import { ManualClock } from '../../../test/support/manual-clock.js';
import { temporaryDirectories } from '../../../test/support/temporary-directory.js';
import { until } from '../../../test/support/until.js';
import { operationsSettings } from '../settings/index.js';
import { BoundedMap } from './bounded-map.js';
import { AuthError, Authenticator, Principal } from './index.js';

const newDirectory = temporaryDirectories();
const MINUTE = 60_000;

let clock: ManualClock;
beforeEach(() => {
  clock = new ManualClock();
});

async function errorOf(action: () => unknown): Promise<AuthError> {
  try {
    await action();
  } catch (error) {
    if (error instanceof AuthError) return error;
    throw error;
  }
  throw new Error('The request was accepted.');
}

describe('a configured token', () => {
  const tokens = [tokenSettings('shop', ['publish:order.*', 'operate'], { perSecond: 10, burst: 20 })];
  const shop = (): Principal => new Authenticator({ tokens }, clock).authenticate('Bearer secret-of-shop') as Principal;

  it('is accepted without a promise, in any case of the scheme, and is not shown by inspection', () => {
    const authenticator = new Authenticator({ tokens });
    for (const header of ['Bearer secret-of-shop', 'Bearer secret-of-shop', 'bearer  secret-of-shop'])
      expect(authenticator.authenticate(header)).toBeInstanceOf(Principal);
    expect(inspect(authenticator, { depth: 9 })).not.toContain('secret-of-shop');
  });

  it.each([
    undefined,
    '',
    'Bearer',
    'Basic secret-of-shop',
    'secret-of-shop',
    'Bearer secret-of-shoP',
    'Bearer a.b.c',
    `Bearer ${tokens[0]?.sha256}`,
  ])('is not found in the header %s', async (header) => {
    const error = await errorOf(() => new Authenticator({ tokens }).authenticate(header));
    expect(error).toMatchObject({ status: 401, headers: { 'www-authenticate': expect.stringMatching(/^Bearer /) } });
    expect(inspect(error)).not.toContain('secret-of');
  });

  it('has its scopes and the lower admin scopes', () => {
    const principal = shop();
    expect((['read', 'operate', 'admin'] as const).map((scope) => principal.has(scope))).toEqual([true, true, false]);
    const topics = ['order.paid', 'order.paid', 'user.created', 'user.created', 'order.a.b'];
    expect(topics.map((topic) => principal.mayPublish(topic))).toEqual([true, true, false, false, false]);
    expect(new Principal('root', ['admin']).mayPublish('order.paid')).toBe(false);
    expect(new Principal('shop', ['publish:**']).has('read')).toBe(false);
  });

  it('publishes its burst, and then its rate', async () => {
    const principal = shop();
    await clock.advance(MINUTE);
    for (let count = 0; count < 20; count += 1) principal.countMessages(1);
    expect(await errorOf(() => principal.countMessages(1))).toMatchObject({
      status: 429,
      headers: { 'retry-after': '1' },
    });
    await clock.advance(500);
    for (let count = 0; count < 5; count += 1) principal.countMessages(1);
    expect(() => principal.countMessages(1)).toThrow('10 messages per second');
  });

  it('publishes a batch above its burst, and then waits for the excess', async () => {
    const principal = shop();
    principal.countMessages(100);
    expect((await errorOf(() => principal.countMessages(100))).headers).toEqual({ 'retry-after': '9' });
    await clock.advance(8000);
    expect(() => principal.countMessages(1)).toThrow(AuthError);
    await clock.advance(1000);
    expect(() => principal.countMessages(100)).not.toThrow();
  });

  it('is not needed if none is configured', () => {
    const authenticator = new Authenticator({ tokens: [] });
    expect(authenticator.isEnabled).toBe(false);
    const anonymous = authenticator.authenticate('Bearer anything') as Principal;
    expect([anonymous.name, anonymous.has('admin'), anonymous.mayPublish('a.b')]).toEqual(['anonymous', true, true]);
  });
});

describe('a JWT', () => {
  const [key, nextKey] = [signingKey('one'), signingKey('two')];
  const issuer = { status: 200, keys: [key.jwk], requests: 0 };
  const server = createServer((_request, response) => {
    issuer.requests += 1;
    if (issuer.status === 0) response.destroy();
    else response.writeHead(issuer.status, { connection: 'close' }).end(JSON.stringify({ keys: issuer.keys }));
  });
  const { logger, log } = recordingLogger();
  let authenticator: Authenticator;
  const check = async (token: string | Promise<string>): Promise<Principal> =>
    authenticator.authenticate(`Bearer ${await token}`);
  const statusOf = async (token: string | Promise<string>): Promise<number> =>
    (await errorOf(() => check(token))).status;

  beforeAll(async () => {
    Logger.overrideLogger(logger);
    await once(server.listen(0, '127.0.0.1'), 'listening');
  });
  afterAll(() => void server.close());
  beforeEach(() => {
    Object.assign(issuer, { status: 200, keys: [key.jwk], requests: 0 });
    log.length = 0;
    const jwksUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}/keys?key=url-secret`;
    authenticator = new Authenticator({ tokens: [], jwt: { ...ISSUER, jwksUrl, rate: { perSecond: 1 } } }, clock);
  });

  it.each([
    { scope: 'openid read publish:order.* publish:a..b' },
    { scp: ['read', 'publish:order.*', 7] },
    { scope: ['read'], scp: 'publish:order.* read' },
  ])('has the known scopes of %j', async (claims) => {
    expect(await check(key.sign(claims))).toMatchObject({ name: 'jwt:shop', scopes: ['read', 'publish:order.*'] });
  });

  describe('of another common issuer', () => {
    const configure = (jwt: object): void => {
      const jwksUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}/keys`;
      const { auth } = operationsSettings({ auth: { jwt: { issuer: ISSUER.issuer, jwksUrl, ...jwt } } }, 'test');
      authenticator = new Authenticator(auth, clock);
    };

    it('is accepted by its client_id and prefixed scopes, as Cognito writes them', async () => {
      configure({ clientIds: ['web', 'shop'], scopePrefix: 'https://mq.example/' });
      const claims = { aud: undefined, scope: 'admin other/operate https://mq.example/publish:order.*' };
      expect((await check(key.sign({ ...claims, client_id: 'shop' }))).scopes).toEqual(['publish:order.*']);
      expect(await statusOf(key.sign({ ...claims, client_id: 'billing' }))).toBe(401);
      // An ID token.
      expect(await statusOf(key.sign({ ...claims, aud: 'shop' }))).toBe(401);
    });

    it('has its roles as scopes only if that is configured, as Entra ID needs', async () => {
      const claims = { roles: ['operate', 'Other.Role'], scp: 'admin' };
      expect((await check(key.sign(claims))).scopes).toEqual(['admin']);
      configure({ audience: 'mmmq', scopeClaims: ['roles'] });
      expect((await check(key.sign(claims))).scopes).toEqual(['operate']);
      expect(await statusOf(key.sign({ ...claims, aud: 'billing' }))).toBe(401);
    });

    it('needs an audience or client ids', () => {
      expect(() => configure({})).toThrow(/audience: is missing.*clientIds/);
    });
  });

  it.each([
    ['another issuer', () => key.sign({ iss: 'https://other.example.com/' }), '"iss" claim'],
    ['another audience', () => key.sign({ aud: 'billing' }), '"aud" claim'],
    ['no expiry', () => key.sign({ exp: undefined }), '"exp" claim'],
    ['a past expiry', () => key.sign({ exp: 1 }), 'expired'],
    ['a future start', () => key.sign({ nbf: 3_000_000_000 }), '"nbf" claim'],
    ['another key', () => signingKey('one').sign(), 'signature'],
    ['an unknown key', () => nextKey.sign(), 'signature'],
    ['no signature', () => new UnsecuredJWT({ iss: ISSUER.issuer, aud: 'mmmq', exp: 4e9 }).encode(), 'signature'],
    [
      'a shared secret',
      () =>
        new SignJWT({ iss: ISSUER.issuer, aud: 'mmmq', exp: 4e9 })
          .setProtectedHeader({ alg: 'HS256', kid: 'one' })
          .sign(Buffer.from(JSON.stringify(key.jwk))),
      'signature',
    ],
    ['no JSON', () => 'abc.def.ghi', 'not a JWT'],
  ])('is rejected with %s', async (_what, create, reason) => {
    const token = await create();
    const error = await errorOf(() => check(token));
    expect(error).toMatchObject({ status: 401, message: expect.stringContaining(reason) });
    expect(inspect(error) + log.join()).not.toContain(token);
  });

  it('is verified once, and served from the cache until it expires', async () => {
    const header = `Bearer ${await key.sign({ exp: clock.now() / 1000 + 10 })}`;
    const first = authenticator.authenticate(header);
    expect(authenticator.authenticate(header)).toBe(first);
    const principal = await first;
    expect(authenticator.authenticate(header)).toBe(principal);
    await clock.advance(41_000);
    expect((await errorOf(() => authenticator.authenticate(header))).message).toBe('the token has expired');
  });

  it('shares the rate limit of its subject', async () => {
    (await check(key.sign({ jti: 'a' }))).countMessages(1);
    const again = await check(key.sign({ jti: 'b' }));
    expect(() => again.countMessages(1)).toThrow(AuthError);
    (await check(key.sign({ sub: 'other' }))).countMessages(1);
  });

  it('may use a new key at once, but unknown keys do not flood the issuer', async () => {
    await check(key.sign());
    for (let count = 0; count < 5; count += 1) expect(await statusOf(nextKey.sign())).toBe(401);
    expect(issuer.requests).toBe(1);
    issuer.keys = [key.jwk, nextKey.jwk];
    await clock.advance(5000);
    await check(nextKey.sign());
    expect(issuer.requests).toBe(2);
  });

  it('may omit the key id', async () => {
    const keys = [signingKey(), signingKey()];
    issuer.keys = keys.map(({ jwk }) => jwk);
    for (const each of keys) await check(each.sign());
    expect(await statusOf(signingKey().sign())).toBe(401);
  });

  it('ends after its key is withdrawn', async () => {
    const token = await key.sign();
    await check(token);
    issuer.keys = [nextKey.jwk];
    await until(async () => {
      await clock.advance(MINUTE);
      return check(token).then(
        () => false,
        (error: AuthError) => error.status === 401,
      );
    });
  });

  it.each([0, 500, 302])('gets 503 while the issuer fails with %i, and passes afterwards', async (status) => {
    issuer.status = status;
    expect(await errorOf(() => check(key.sign()))).toMatchObject({ status: 503, headers: { 'retry-after': '5' } });
    expect(await statusOf(key.sign())).toBe(503);
    expect(issuer.requests).toBe(1);
    issuer.status = 200;
    await clock.advance(5000);
    await check(key.sign());
    expect(log).toEqual([
      expect.stringMatching(/^error: cannot load the JWT keys/),
      expect.stringMatching(/^log: loaded/),
    ]);
    expect(log.join()).not.toContain('url-secret');
  });

  it('passes with known keys for an hour of an outage', async () => {
    await check(key.sign());
    issuer.status = 500;
    await clock.advance(59 * MINUTE);
    await check(key.sign());
    expect(await statusOf(nextKey.sign())).toBe(503);
    await clock.advance(MINUTE);
    expect(await statusOf(key.sign())).toBe(503);
  });

  it('is checked against a file, which must be usable at startup', async () => {
    const jwksFile = join(await newDirectory(), 'jwks.json');
    const start = (): Promise<void> =>
      (authenticator = new Authenticator({ tokens: [], jwt: { ...ISSUER, jwksFile } }, clock)).onModuleInit();
    await expect(start()).rejects.toThrow(`cannot use ${jwksFile} as mmmq.auth.jwt.jwks-file: it does not exist`);
    for (const text of ['private', '{"keys":[]}', JSON.stringify({ keys: [{ ...key.jwk, d: 'private' }] })]) {
      await writeFile(jwksFile, text);
      await expect(start()).rejects.toThrow(/: it is not a JSON Web Key Set [a-z ]+$/);
    }
    await writeFile(jwksFile, JSON.stringify({ keys: [key.jwk] }));
    await start();
    await check(key.sign());
    await writeFile(jwksFile, JSON.stringify({ keys: [nextKey.jwk] }));
    await check(nextKey.sign());
  });
});

describe('the cache', () => {
  it('drops the entry that was set longest ago', () => {
    const map = new BoundedMap<string, number>(2);
    for (const name of ['a', 'b', 'a', 'c']) map.set(name, 1);
    expect([...map.keys()]).toEqual(['a', 'c']);
  });
});
