import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from '@jest/globals';
import { Agent, request } from 'undici';
import { tokenSettings } from '../support/access.js';
import { brokerProcesses } from '../support/broker-process.js';
import { selfSigned } from '../support/self-signed.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { preload, programs } from './support/programs.js';

const MESSAGE = { topic: 'order.created', content: {} };
const JOB = { name: 'mail', data: {} };
const TOKENS = [tokenSettings('shop', ['publish:**', 'queue:**', 'read'])];
const CERTIFICATE = selfSigned('broker');

const brokers = brokerProcesses();
const start = programs();
const newDirectory = temporaryDirectories();
const nodeArguments = preload('router');
let cwd: string;

beforeEach(async () => void (cwd = await newDirectory()));

/** Sends a GET, or a POST if there is a body. Returns the headers of its successful response. */
async function send(url: string, body?: object): Promise<Record<string, unknown>> {
  const dispatcher = new Agent({ connect: { ca: CERTIFICATE.cert } });
  try {
    const response = await request(url, {
      dispatcher,
      headers: { authorization: 'Bearer secret-of-shop', 'content-type': 'application/json' },
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    });
    const text = await response.body.text();
    if (response.statusCode >= 300) throw new Error(`${url} failed with status ${response.statusCode}: ${text}`);
    return response.headers;
  } finally {
    await dispatcher.close();
  }
}

/** Which publishes enter the Express router. One with a query always does, which shows that the check works. */
async function routedPublishes(url: string): Promise<string[]> {
  const responses = {
    single: await send(url, MESSAGE),
    batch: await send(`${url}/batch`, [MESSAGE]),
    'with a query': await send(`${url}?from=shop`, MESSAGE),
  };
  return Object.entries(responses).flatMap(([name, headers]) => ('x-entered-router' in headers ? name : []));
}

describe('a publish to the standalone broker skips the router', () => {
  it('with the defaults, also after a health probe and a job request', async () => {
    const { url } = await brokers.start({ cwd, nodeArguments });
    expect(await routedPublishes(`${url}/messages`)).toEqual(['with a query']);
    await send(`${url}/health/ready`);
    await send(`${url}/queues/mail/jobs`, JOB);
    expect(await routedPublishes(`${url}/messages`)).toEqual(['with a query']);
  });

  it('with TLS, tokens and the admin port, also after a scrape and a visit to the console', async () => {
    await writeFile(join(cwd, 'tls.crt'), CERTIFICATE.cert);
    await writeFile(join(cwd, 'tls.key'), CERTIFICATE.key);
    const env = {
      SERVER_TLS_CERT_FILE: 'tls.crt',
      SERVER_TLS_KEY_FILE: 'tls.key',
      MMMQ_AUTH_TOKENS: JSON.stringify(TOKENS),
      MMMQ_ADMIN_PORT: '0',
    };
    const broker = await brokers.spawn({ cwd, env, nodeArguments });
    const [, url] = await broker.printed(/mmmq is ready on (https:\S+)/);
    expect(await routedPublishes(`${url}/messages`)).toEqual(['with a query']);
    for (const path of ['metrics', 'console/', 'admin/v1/overview']) await send(`${await broker.adminUrl()}/${path}`);
    expect(await routedPublishes(`${url}/messages`)).toEqual(['with a query']);
  });
});

// V8 gives an object whose prototype was replaced a shape of its own. A few of those slow down Node's HTTP code for
// every later request of the process.
describe('the standalone broker', () => {
  it('lets Express replace the prototypes of no request, on either port', async () => {
    const broker = await brokers.start({ cwd, env: { MMMQ_ADMIN_PORT: '0' }, nodeArguments });
    const adminUrl = await broker.adminUrl();
    const kept = { 'x-prototypes': 'kept' };
    expect({
      probe: await send(`${broker.url}/health/ready`),
      job: await send(`${broker.url}/queues/mail/jobs`, JOB),
      scrape: await send(`${adminUrl}/metrics`),
      console: await send(`${adminUrl}/console/`),
    }).toMatchObject({ probe: kept, job: kept, scrape: kept, console: kept });
  });
});

describe('a publish to an embedded broker on BrokerExpressAdapter', () => {
  it('skips the router with a prefix, queues, operations and a consumer, but no guard or interceptor', async () => {
    const settings = {
      prefix: 'api',
      broker: { path: '/broker/messages', queuesPath: '/broker/queues' },
      operations: { path: '/mmmq', auth: { tokens: TOKENS } },
      consumer: { path: '/consumer/messages' },
      hasEnhancers: true,
    };
    const url = `${await start('embedded', settings, { cwd, nodeArguments })}/api`;
    expect(await routedPublishes(`${url}/broker/messages`)).toEqual(['with a query']);
    await send(`${url}/mmmq/metrics`);
    await send(`${url}/broker/queues/mail/jobs`, JOB);
    expect(await routedPublishes(`${url}/broker/messages`)).toEqual(['with a query']);
    expect((await send(`${url}/broker/messages`, MESSAGE))['x-ran']).toEqual(['guard', 'interceptor']);
  });

  it("enters the router to run the application's middleware", async () => {
    const url = await start('embedded', { hasMiddleware: true, hasEnhancers: true }, { cwd, nodeArguments });
    expect(await routedPublishes(`${url}/messages`)).toEqual(['single', 'batch', 'with a query']);
    expect((await send(`${url}/messages`, MESSAGE))['x-ran']).toEqual(['middleware', 'guard', 'interceptor']);
  });
});
