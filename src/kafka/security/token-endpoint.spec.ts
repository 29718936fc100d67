import { inspect } from 'node:util';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '../../../test/support/manual-clock.js';
import { TokenServer, type TokenReply } from '../../../test/support/token-server.js';
import { checkedProvider } from './access-token.js';
import { TokenEndpoint } from './token-endpoint.js';

const SECRET = 'hunter2:+';

describe('TokenEndpoint', () => {
  let server: TokenServer;
  let clock: ManualClock;
  let endpoint: TokenEndpoint;

  beforeEach(async () => {
    server = await TokenServer.start(() => [200, { access_token: `t${server.requests.length}`, expires_in: 100 }]);
    clock = new ManualClock();
    const request = { url: server.url, clientId: 'shop', clientSecret: SECRET, scope: 'a b', ca: undefined };
    endpoint = new TokenEndpoint(request, clock);
  });
  afterEach(() => server.close());

  it('shares one request between callers, and renews the token after half its lifetime', async () => {
    expect(await Promise.all([endpoint.token(), endpoint.token()])).toEqual(['t1', 't1']);
    expect(server.requests).toEqual([
      { client: 'shop:hunter2%3A%2B', form: { grant_type: 'client_credentials', scope: 'a b' } },
    ]);
    clock.advance(49_999);
    expect(await endpoint.token()).toBe('t1');
    clock.advance(1);
    expect(await endpoint.token()).toBe('t2');
  });

  it('keeps a token through an outage until it expires', async () => {
    await endpoint.token();
    server.reply = () => [503, {}];
    clock.advance(99_999);
    expect(await endpoint.token()).toBe('t1');
    clock.advance(1);
    await expect(endpoint.token()).rejects.toMatchObject({ failure: 'TOKEN_UNAVAILABLE' });
  });

  it.each<[string, TokenReply, string, string]>([
    ['a wrong secret', [401, { error: SECRET }], 'TOKEN_REFUSED', 'HTTP 401'],
    ['a wrong scope', [400, { error: SECRET }], 'TOKEN_REFUSED', 'HTTP 400'],
    ['a rate limit', [429, {}], 'TOKEN_UNAVAILABLE', 'HTTP 429'],
    ['a redirect', [307, {}], 'TOKEN_UNAVAILABLE', 'HTTP 307'],
    ['a body without a token', [200, null], 'TOKEN_UNAVAILABLE', 'without a valid access_token'],
    ['a token with a separator', [200, { access_token: 'a\u0001b=c' }], 'TOKEN_UNAVAILABLE', 'access_token'],
    ['a huge body', [200, { access_token: 'x'.repeat(1_000_000) }], 'TOKEN_UNAVAILABLE', 'access_token'],
  ])('reports %s without quoting the response', async (_what, reply, failure, message) => {
    server.reply = () => reply;
    const error = await endpoint.token().catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ failure, wasWritten: false, message: expect.stringContaining(message) });
    expect(inspect(error)).not.toContain('hunter2');
    expect(server.requests).toHaveLength(1);
  });

  it('reports an endpoint that is down', async () => {
    await server.close();
    await expect(endpoint.token()).rejects.toThrow('the token request failed with ECONNREFUSED');
  });
});

describe('a token function', () => {
  it.each<[string, () => unknown]>([
    ['throws', () => Promise.reject(new Error(SECRET))],
    ['returns nothing', () => undefined],
    ['returns a header value', () => `Bearer ${SECRET}`],
  ])('that %s is a temporary failure that reveals nothing', async (_what, provider) => {
    const error = await checkedProvider(provider as () => string)().catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ failure: 'TOKEN_UNAVAILABLE' });
    expect(inspect(error)).not.toContain('hunter2');
  });
});
