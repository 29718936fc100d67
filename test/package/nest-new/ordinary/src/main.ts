// Usage: main.js <none|first|last> <plain|instrumented> <platform>...
// Runs the shop with mmmq at that place among its imports, and prints what the shop can observe.
import type { DynamicModule, ExecutionContext } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { EventEmitter2 } from '@nestjs/event-emitter';
import type { NestExpressApplication } from '@nestjs/platform-express';
import { SchedulerRegistry } from '@nestjs/schedule';
import { watchPatches } from './patches';
import { journal, Prices, shopBetween } from './shop.module';

const [place, mode, ...platforms] = process.argv.slice(2);
// Only the package's module starts an agent, and it is not imported.
const instrument = mode === 'plain' ? undefined : require('@nestjs/observe').createObserveModule().ObserveInstrument;
const patches = watchPatches();
const mmmq: typeof import('mmmq') | undefined = place === 'none' ? undefined : require('mmmq');
const patchesOnImport = patches();

const PARSER_LIMIT = 100;
/** The shop's parser would reject it. */
const LARGE = JSON.stringify({ topic: 'order.created', content: 'x'.repeat(PARSER_LIMIT) });
const REQUESTS: [path: string, body?: string][] = [
  ['echo?a[b]=1'],
  ['echo/'],
  ['ECHO'],
  ['echo', '{"a":1.0}'],
  ['echo', '{'],
  ['echo', LARGE],
  ['messages/drafts', '{"a":1}'],
  ['mmmq/admin/v1x', '{"a":1}'],
];

async function create(platform: string, imports: DynamicModule[]): Promise<NestExpressApplication> {
  const shop = place === 'first' ? shopBetween(imports, []) : shopBetween([], imports);
  const adapter = new (require(`@nestjs/platform-${platform.toLowerCase()}`)[`${platform}Adapter`])();
  const options = { logger: false as const, rawBody: true, abortOnError: false, instrument };
  const app = await NestFactory.create<NestExpressApplication>(shop, adapter, options);
  if (platform === 'Express')
    app.set('query parser', 'simple').set('strict routing', true).set('case sensitive routing', true);
  if (platform !== 'Fastify') app.useBodyParser('json', { limit: PARSER_LIMIT });
  return app.setGlobalPrefix('api');
}

async function send(url: string, body?: string) {
  const headers = { 'content-type': 'application/json', connection: 'close' };
  const response = await fetch(url, { method: body === undefined ? 'GET' : 'POST', headers, body });
  return { status: response.status, headers: [...response.headers.keys()], text: await response.text() };
}

/** Each request passes only if the shop's parser leaves it alone, and its guard sees the real headers. */
async function statusesOfMmmq(api: string): Promise<number[]> {
  const responses = [await send(`${api}/messages`, LARGE), await send(`${api}/mmmq/admin/v1/messages`, LARGE)];
  return responses.map(({ status }) => status);
}

function hasRealHeaders(context: ExecutionContext): boolean {
  const { url, headers } = context.switchToHttp().getRequest();
  return !url.endsWith('/messages') || headers['content-length'] === String(LARGE.length);
}

async function observe(platform: string) {
  const options = { events: { path: '/messages' }, console: { guards: [{ canActivate: () => true }] } };
  const app = await create(platform, mmmq ? [mmmq.MmmqModule.forRoot(options)] : []);
  await app.useGlobalGuards({ canActivate: hasRealHeaders }).listen(0, '127.0.0.1');
  const api = `${await app.getUrl()}/api`;
  const statuses = mmmq ? await statusesOfMmmq(api) : [];
  const prices = app.get(Prices);
  await prices.emitter.emitAsync('price.changed');
  const running = {
    responses: await Promise.all(REQUESTS.map(([path, body]) => send(`${api}/${path}`, body))),
    // An instrument gives each provider of the emitter a proxy of its own, whose `valueOf` returns the target.
    hasOneEmitter: app.get(EventEmitter2).valueOf() === prices.emitter.valueOf(),
    maxListeners: prices.emitter.getMaxListeners(),
    events: prices.emitter.eventNames(),
    cronJobs: [...app.get(SchedulerRegistry).getCronJobs().keys()],
    properties: Object.getOwnPropertyNames(prices),
    processListeners: ['SIGTERM', 'SIGINT', 'uncaughtException', 'unhandledRejection'].map((name) =>
      process.listenerCount(name),
    ),
  };
  await app.close();
  return { statuses, shop: { platform, ...running, journal: journal.splice(0) } };
}

async function main(): Promise<void> {
  const runs = [];
  for (const platform of platforms) runs.push(await observe(platform));
  const [shop, statuses] = [runs.map((run) => run.shop), runs.map((run) => run.statuses)];
  console.log(JSON.stringify({ shop, statuses, patchesOnImport, patches: patches() }));
}

void main();
