import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { type DynamicModule, Logger } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { context, propagation, SpanStatusCode, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { W3CTraceContextPropagator } from '@opentelemetry/core';
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { Client } from 'pg';
import { MetricsExporter } from '../../src/broker/operations/metrics/index.js';
import { type MessageContext, MessageListener } from '../../src/clients/consumer/index.js';
import { OperationsModule, TransactionalPublisher } from '../../src/index.js';
import { LocalModule, type LocalOptions } from '../../src/application/local/index.js';
import { readPublish } from '../../src/foundation/message/index.js';
import { defineTopic, Producer, rawJson } from '../../src/clients/producer/index.js';
import { untilDelivered } from '../../src/application/testing/index.js';
import { pgTransaction } from '../../src/foundation/transactions/index.js';
import { PostgresServer } from '../support/postgres-server.js';
import { until } from '../support/until.js';

const TRACEPARENT = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;
const UUID_V7 = /^[0-9a-f]{8}-[0-9a-f]{4}-7/;
const exporter = new InMemorySpanExporter();
const tracer = trace.getTracer('application');
let server: PostgresServer;
let url: string;
let client: Client;
let application: { close(): Promise<void> };
let schemas = 0;

beforeAll(async () => {
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  server = await PostgresServer.start();
  url = await server.createDatabase();
  client = new Client(url);
  await client.connect();
});
afterEach(async () => {
  await application.close();
  exporter.reset();
  jest.restoreAllMocks();
});
afterAll(async () => {
  for (const api of [trace, context, propagation]) api.disable();
  await client.end();
  await server.stop();
});

async function start(options: LocalOptions = {}, imports: DynamicModule[] = []) {
  const received: (Partial<MessageContext> & { content: unknown })[] = [];
  class Listener {
    @MessageListener('order', { name: 'mailer' })
    onOrder(content: unknown, { id, key, headers, traceparent, tracestate }: MessageContext) {
      received.push({ content, id, key, headers, traceparent, tracestate });
    }
  }
  const schema = `parity_${(schemas += 1)}`;
  const app = await Test.createTestingModule({
    imports: [LocalModule.forRoot({ engine: 'postgres', postgres: { url, schema }, ...options }), ...imports],
    providers: [Listener],
  }).compile();
  application = await app.init();
  const delivered = async (count: number) => (await until(() => received.length >= count), received);
  return { app, schema, delivered };
}
type App = Awaited<ReturnType<typeof start>>['app'];

async function inTransaction<Result>(work: () => Promise<Result>): Promise<Result> {
  await client.query('BEGIN');
  return work().finally(() => client.query('COMMIT'));
}

const inTrace = (work: () => Promise<unknown>) =>
  tracer.startActiveSpan('request', (span) => work().finally(() => span.end()));

const WAYS = {
  produce: (app: App, { topic, content, ...options }) => app.get(Producer).produce(topic, content, options),
  'a transactional publish': (app: App, draft) =>
    inTransaction(() => app.get(TransactionalPublisher).publish(pgTransaction(client), draft)),
};

describe.each(Object.entries(WAYS))('%s', (_way, publish) => {
  it.each([{}, { delayMs: 0.5 }])('continues the active trace, with the options %j', async (options) => {
    const { app } = await start();
    await inTrace(() => publish(app, { topic: 'order', content: 1, ...options }));
    const names = ['deliver order', 'process order', 'send order', 'store order'];
    await until(() => exporter.getFinishedSpans().length > names.length);
    const spans = exporter.getFinishedSpans();
    const request = spans.find(({ name }) => name === 'request')!.spanContext();
    const children = spans.filter(({ parentSpanContext }) => parentSpanContext?.spanId === request.spanId);
    expect(children.map(({ name }) => name).sort()).toEqual(names);
  });

  it('passes on its options, and prefers a given trace to the active one', async () => {
    const { app, delivered } = await start();
    const fields = { id: 'a', key: 'k', headers: { h: 'v' }, traceparent: TRACEPARENT, tracestate: 'a=1, b={}' };
    await inTrace(() => publish(app, { topic: 'order', content: { n: 1 }, ttlMs: 600_000, ...fields }));
    expect(await delivered(1)).toEqual([{ content: { n: 1 }, ...fields }]);
  });

  it('drops an invalid trace, and gives a message without a trace no spans', async () => {
    const { app, delivered } = await start();
    await publish(app, { topic: 'order', content: 1, traceparent: 'invalid' });
    await publish(app, { topic: 'order', content: 2 });
    await untilDelivered(app);
    expect((await delivered(2)).map(({ traceparent }) => traceparent)).toEqual([undefined, undefined]);
    expect(exporter.getFinishedSpans()).toEqual([]);
  });

  it('stores rawJson byte for byte, under a UUIDv7', async () => {
    const { app, schema, delivered } = await start();
    const json = '{"amount": 1.0, "id": 12345678901234567890}';
    const { id } = await publish(app, { topic: 'order', content: rawJson(json) });
    await delivered(1);
    const { rows } = await client.query(`SELECT convert_from(payload, 'UTF8') AS text FROM ${schema}.messages`);
    expect(rows).toContainEqual({ text: expect.stringContaining(`"content":${json}`) });
    expect(id).toMatch(UUID_V7);
    await expect(publish(app, { topic: 'order', content: rawJson('1,"key":"k"') })).rejects.toThrow('single JSON');
  });

  it("applies the topic's schema within producer.timeoutMs, and marks the span as failed", async () => {
    const { app } = await start({ producer: { timeoutMs: 20 } });
    const schema = { '~standard': { version: 1, vendor: 'test', validate: () => new Promise(() => undefined) } };
    const publishing = inTrace(() => publish(app, { topic: defineTopic('order', schema as never), content: 1 }));
    await expect(publishing).rejects.toThrow('did not finish within 20 ms');
    const failed = exporter.getFinishedSpans().filter(({ status }) => status.code === SpanStatusCode.ERROR);
    expect(failed.map(({ name }) => name)).toEqual(['send order']);
  });

  it('follows producer.lossyContent', async () => {
    const { app } = await start({ producer: { lossyContent: 'refuse' } });
    await expect(publish(app, { topic: 'order', content: { tags: new Set() } })).rejects.toThrow('content.tags (Set)');
  });

  it('warns once about a topic without a listener', async () => {
    const { app } = await start();
    const warn = jest.spyOn(Logger.prototype, 'warn');
    for (const topic of ['ordre', 'ordre', 'order']) await publish(app, { topic, content: 1 });
    expect(warn.mock.calls.filter(([text]) => text.includes('nothing listens'))).toEqual([
      [expect.stringMatching(/topic ordre, .* the nearest pattern is order$/)],
    ]);
  });

  it('counts in mmmq_published_total', async () => {
    const { app, delivered } = await start({}, [OperationsModule.forRoot({ guards: [{ canActivate: () => true }] })]);
    await app.get(MetricsExporter).open();
    await publish(app, { topic: 'order', content: 1 });
    await delivered(1);
    expect(await app.get(MetricsExporter).scrape()).toContain('\nmmmq_published_total 1\n');
  });
});

describe('the messages of one transaction', () => {
  it('keep their own traces, in rows that a node without traces reads as ordinary publishes', async () => {
    const { app, schema, delivered } = await start();
    const traces = [TRACEPARENT, undefined, TRACEPARENT.replaceAll('a', 'c')];
    const drafts = traces.map((traceparent, content) => ({ topic: 'order', content, traceparent }));
    const { rows } = await inTransaction(async () => {
      await app.get(TransactionalPublisher).publishAll(pgTransaction(client), drafts);
      return client.query<{ body: Buffer }>(`SELECT body FROM ${schema}.staged ORDER BY id`);
    });
    expect(rows.map(({ body }) => readPublish(body, {}).content.toString())).toEqual(['0', '1', '2']);
    expect((await delivered(traces.length)).map(({ traceparent }) => traceparent)).toEqual(traces);
  });
});
