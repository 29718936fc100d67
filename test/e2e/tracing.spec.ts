import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { Injectable } from '@nestjs/common';
import { context, propagation, SpanStatusCode, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { W3CTraceContextPropagator } from '@opentelemetry/core';
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { ConsumerModule, MessageListener } from '../../src/clients/consumer/index.js';
import { DispatcherModule } from '../../src/index.js';
import { Producer } from '../../src/clients/producer/index.js';
import { brokerApplication, SILENT } from '../support/broker-application.js';
import { freePort } from '../support/free-port.js';
import { MemoryEngine } from '../support/memory-engine.js';
import { until } from '../support/until.js';

const exporter = new InMemorySpanExporter();
const tracer = trace.getTracer('application');
let app, producer, handled;

@Injectable()
class Listener {
  @MessageListener('order')
  onOrder(content, { attempt }) {
    if (content === 'flaky' && attempt === 1) throw new Error('secret content');
    if (content !== 'plain') tracer.startSpan('query').end();
    handled += 1;
  }
}

beforeAll(() => {
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
});
afterEach(async () => {
  await producer.close();
  await app.close();
  exporter.reset();
});
afterAll(() => [trace, context, propagation].forEach((api) => api.disable()));

async function start(batch?) {
  handled = 0;
  const port = await freePort();
  const broker = `http://127.0.0.1:${port}`;
  const dispatcher = {
    name: 'mailer',
    host: `${broker}/consumer`,
    patterns: ['order'],
    backoff: { initialMs: 1 },
    batch,
  };
  const imports = [DispatcherModule.forRoot([dispatcher]), ConsumerModule.forRoot({ path: '/consumer/messages' })];
  ({ app } = await brokerApplication({
    engine: new MemoryEngine(),
    port,
    metadata: { imports, providers: [Listener] },
  }));
  producer = await Producer.open({ broker, logger: SILENT });
}

const inTrace = (name, work) => tracer.startActiveSpan(name, (span) => work().finally(() => span.end()));

/** Each span as `parent > name`, sorted, once there are enough. */
async function spans(count: number): Promise<string[]> {
  await until(() => exporter.getFinishedSpans().length >= count);
  const all = exporter.getFinishedSpans();
  return all
    .map(({ name, parentSpanContext, status }) => {
      const parent = all.find((each) => each.spanContext().spanId === parentSpanContext?.spanId);
      return `${parent?.name ?? ''} > ${name}${status.code === SpanStatusCode.ERROR ? ' failed' : ''}`;
    })
    .sort();
}

describe('with an OpenTelemetry SDK', () => {
  it('one trace runs from the producer into the listener, with every attempt', async () => {
    await start();
    await inTrace('request', () => producer.produce('order', 'flaky'));
    expect(await spans(8)).toEqual([
      ' > request',
      'process order > query',
      'request > deliver order',
      'request > deliver order',
      'request > process order',
      'request > process order failed',
      'request > send order',
      'request > store order',
    ]);
    const all = exporter.getFinishedSpans();
    expect(new Set(all.map((span) => span.spanContext().traceId)).size).toBe(1);
    expect(all.find(({ name }) => name === 'process order').attributes).toEqual({
      'messaging.system': 'mmmq',
      'messaging.operation.name': 'process',
      'messaging.operation.type': 'process',
      'messaging.destination.name': 'order',
      'messaging.consumer.group.name': 'mailer',
      'error.type': 'nack',
    });
  });

  it('each message of a delivered batch stays in its own trace, and one without a trace gets no span', async () => {
    await start({ maxMessages: 10 });
    await Promise.all([
      inTrace('a', () => producer.produce('order', 1)),
      producer.produce('order', 'plain'),
      inTrace('b', () => producer.produce('order', 2)),
    ]);
    await until(() => handled === 3);
    const processing = (await spans(10)).filter((span) => span.endsWith('> process order'));
    expect(processing).toEqual(['a > process order', 'b > process order']);
  });
});
