import { getEventListeners } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '../../../test/support/manual-clock.js';
import { manualTimeouts, withoutTimeout } from '../../../test/support/manual-timeout.js';
import { producers, recordingObserver } from '../../../test/support/producers.js';
import {
  acknowledge,
  answer,
  cut,
  ImpatientClock,
  ImmediateTransport,
  ScriptedTransport,
  silence,
  status,
  unreachable,
  type Script,
} from '../../../test/support/scripted-transport.js';
import { until } from '../../../test/support/until.js';
import {
  NotStoredError,
  ProduceIndeterminateError,
  ProducerClosedError,
  ProducerFullError,
  ProduceRefusedError,
  rawJson,
  TransportError,
  type Producer,
  type ProducerOptions,
  type Receipt,
} from './index.js';

const manualTimeout = manualTimeouts();
const open = producers();
const CLOSE_GRACE_MS = 5000;
const UUID_V7 = /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;

interface Scripted {
  readonly producer: Producer;
  readonly transport: ScriptedTransport;
  readonly clock: ImpatientClock;
  readonly events: string[];
}

/** Opens a producer whose backoffs take no time. */
async function scripted(scripts: readonly Script[], options: Partial<ProducerOptions> = {}): Promise<Scripted> {
  const transport = new ScriptedTransport(...scripts);
  const clock = new ImpatientClock();
  const { observer, events } = recordingObserver();
  return { producer: await open({ transport, clock, observer, ...options }), transport, clock, events };
}

/** Returns the error of a produce call that must fail. */
async function errorOf(produced: Promise<Receipt>): Promise<unknown> {
  return produced.then(
    (receipt) => {
      throw new Error(`expected an error, got a receipt: ${JSON.stringify(receipt)}`);
    },
    (error: unknown) => error,
  );
}

/** Waits for all calls and returns their outcomes in order. */
function results(produced: readonly Promise<Receipt>[]): Promise<string[]> {
  return Promise.all(
    produced.map((each) =>
      each.then(
        (receipt) => (receipt.outcome === 'acknowledged' ? `ACK ${receipt.offset}` : receipt.outcome),
        (error: Error) => error.name,
      ),
    ),
  );
}

function unreadable(): never {
  throw new Error('broken');
}

describe('a produced message', () => {
  it('is acknowledged with its topic, offset and a generated id', async () => {
    const { producer, transport } = await scripted([acknowledge()]);
    const receipt = await producer.produce('order.created', { orderId: 7 });
    expect(receipt).toEqual({
      outcome: 'acknowledged',
      topic: 'order.created',
      offset: 0,
      id: expect.stringMatching(UUID_V7),
    });
    const [request] = transport.requests;
    expect(request?.path).toBe('/messages');
    expect(request?.headers).toEqual({ 'content-type': 'application/json' });
    expect(request?.body.toString()).toBe(`{"topic":"order.created","id":"${receipt.id}","content":{"orderId":7}}`);
  });

  it('carries the given id, key, headers and trace', async () => {
    const { producer, transport } = await scripted([acknowledge()], {
      headers: { 'X-Tenant': 'acme' },
      auth: { username: 'me', password: 'pä:ss' },
    });
    const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
    await producer.produce('order.created', 1, {
      id: 'order-7',
      key: 'customer-3',
      headers: { a: 'b' },
      traceparent,
      tracestate: 'x=y',
    });
    expect(transport.requests[0]?.headers).toEqual({
      'content-type': 'application/json',
      'x-tenant': 'acme',
      authorization: `Basic ${Buffer.from('me:pä:ss').toString('base64')}`,
      traceparent,
      tracestate: 'x=y',
    });
    expect(transport.requests[0]?.body.toString()).toBe(
      '{"topic":"order.created","id":"order-7","key":"customer-3","headers":{"a":"b"},"content":1}',
    );
  });

  it.each(['e', 'é', '한', '😀'])(
    'is sent as UTF-8 when it contains %s and shares a batch with an ASCII message',
    async (text) => {
      const { producer, transport } = await scripted([acknowledge()]);
      await Promise.all([producer.produce('t', 1, { id: 'a' }), producer.produce('t', text, { id: 'b' })]);
      expect(transport.requests[0]?.body.toString()).toBe(
        `{"topic":"t","id":"a","content":1}\n{"topic":"t","id":"b","content":"${text}"}`,
      );
    },
  );

  it('keeps raw JSON content byte for byte', async () => {
    const { producer, transport } = await scripted([acknowledge()]);
    await producer.produce('order.created', rawJson('{ "amount": 12345678901234567890.10 }'), { id: 'a' });
    expect(transport.requests[0]?.body.toString()).toBe(
      '{"topic":"order.created","id":"a","content":{ "amount": 12345678901234567890.10 }}',
    );
  });

  it('is rejected before sending if it is too large for any broker or too deep to serialize', async () => {
    const { producer, transport } = await scripted([acknowledge()]);
    const large = 'x'.repeat(8 * 1024 * 1024);
    for (const content of [large, rawJson(`"${large}"`)]) {
      expect(await errorOf(producer.produce('order.created', content))).toMatchObject({
        name: 'ProduceRefusedError',
        status: 413,
        reason: expect.stringContaining('no broker accepts more than 8388608'),
      });
    }
    let deep = {};
    for (let depth = 0; depth < 100_000; depth += 1) deep = { deep };
    expect(await errorOf(producer.produce('order.created', deep))).toMatchObject({
      status: 400,
      field: 'content',
      reason: expect.stringMatching(/512 levels|call stack/),
    });
    expect(transport.requests).toEqual([]);
  });

  it.each([
    ['a topic with a space', 'order created', 1, {}, 'topic'],
    ['a reserved topic', 'dlq.mails', 1, {}, 'topic'],
    ['no content', 'order.created', undefined, {}, 'content'],
    ['null', 'order.created', null, {}, 'content'],
    ['content that serializes to null', 'order.created', { toJSON: () => null }, {}, 'content'],
    [
      'content whose toJSON getter throws',
      'order.created',
      Object.defineProperty({}, 'toJSON', { get: unreadable }),
      {},
      'content',
    ],
    ['a function', 'order.created', () => 1, {}, 'content'],
    ['an id that JSON cannot represent', 'order.created', 1, { id: Symbol('a') as unknown as string }, 'id'],
    [
      'content nested one level too deep',
      'order.created',
      JSON.parse('['.repeat(513) + ']'.repeat(513)),
      {},
      'content',
    ],
    ['a big integer', 'order.created', 1n, {}, 'content'],
    ['an id with a space', 'order.created', 1, { id: 'a b' }, 'id'],
    ['a key that is too long', 'order.created', 1, { key: 'k'.repeat(257) }, 'key'],
    ['a header name with a space', 'order.created', 1, { headers: { 'a b': 'c' } }, 'headers'],
    ['raw content that injects a second field', 'order.created', rawJson('1,"key":"k"'), {}, 'content'],
    ['raw content that is not JSON', 'order.created', rawJson('{a:1}'), {}, 'content'],
    ['raw content that is not UTF-8', 'order.created', rawJson(Buffer.from([0x22, 0xff, 0x22])), {}, 'content'],
    ['raw null', 'order.created', rawJson(' null'), {}, 'content'],
  ])('is rejected before sending: %s', async (_what, topic, content, options, field) => {
    const { producer, transport } = await scripted([acknowledge()]);
    const error = await errorOf(producer.produce(topic, content, options));
    expect(error).toBeInstanceOf(ProduceRefusedError);
    expect(error).toMatchObject({ code: 'MMMQ_REFUSED', status: 400, field });
    expect(transport.requests).toEqual([]);
  });

  it('passes the field name "content" to toJSON', async () => {
    const { producer, transport } = await scripted([acknowledge()]);
    await producer.produce('order.created', { toJSON: (field: string) => field }, { id: 'a' });
    expect(transport.requests[0]?.body.toString()).toBe('{"topic":"order.created","id":"a","content":"content"}');
  });

  it('is retried with the same id and growing backoff until it is acknowledged', async () => {
    const { producer, transport, clock, events } = await scripted([unreachable, cut, status(503), acknowledge()], {
      backoff: { initialMs: 100, maxMs: 150 },
    });
    const receipt = await producer.produce('order.created', 1);
    expect(receipt).toMatchObject({ outcome: 'acknowledged', offset: 0 });
    expect(new Set(transport.requests.map(({ body }) => body.toString())).size).toBe(1);
    expect(clock.asked).toHaveLength(3);
    expect(clock.asked[0]).toBeGreaterThanOrEqual(100);
    expect(clock.asked[0]).toBeLessThanOrEqual(110);
    expect(clock.asked[2]).toBeGreaterThanOrEqual(150);
    expect(events.map((line) => line.split(' ')[0])).toEqual(['repeated', 'repeated', 'repeated', 'acknowledged']);
  });

  it.each([400, 401, 403, 404, 409, 413, 415, 422, 301])('is not retried when it is rejected with %i', async (code) => {
    const { producer, transport, events } = await scripted([
      status(code, { acknowledgement: 'NACK', field: 'id', reason: 'because' }),
    ]);
    const error = await errorOf(producer.produce('order.created', 1, { id: 'a' }));
    expect(error).toBeInstanceOf(ProduceRefusedError);
    expect(error).toMatchObject({ status: code, field: 'id', reason: 'because', topic: 'order.created', id: 'a' });
    expect(transport.requests).toHaveLength(1);
    expect(events).toEqual(['refused order.created a produce']);
  });

  it.each([
    ['a timeout', silence],
    ['a lost connection', cut],
    ["a broker's 503, whose sync may have failed", status(503)],
    ["a proxy's 502", status(502, '<html>')],
    ["a proxy's 507", status(507, '<html>')],
    ['an ACK for another topic', status(200, { acknowledgement: 'ACK', topic: 'x', offset: 0 })],
    ['an ACK without an offset', status(200, { acknowledgement: 'ACK', topic: 'order.created' })],
    ['a 200 that is not JSON', status(200, 'welcome')],
    ['an unknown transport error', () => Promise.reject(new Error('broken'))],
  ] as const)('is indeterminate after %s, even if the broker is then unreachable', async (_what, script: Script) => {
    const deadline = manualTimeout();
    const options = { deadlineMs: deadline.ms, timeoutMs: 5 };
    const { producer, transport, events } = await scripted([script, unreachable], options);
    const failed = errorOf(producer.produce('order.created', 1, { id: 'a' }));
    await until(() => transport.requests.length > 2);
    deadline.expire();
    const error = await failed;
    expect(error).toBeInstanceOf(ProduceIndeterminateError);
    expect(error).toMatchObject({ code: 'MMMQ_INDETERMINATE', id: 'a', topic: 'order.created' });
    expect(events.at(-1)).toBe('indeterminate order.created a produce');
  });

  it.each([
    ['the broker is unreachable', unreachable],
    ['the broker is overloaded', status(429)],
    ["the broker's disk is full", status(507)],
  ])('is definitely not stored when %s until the deadline', async (_what, script) => {
    const deadline = manualTimeout();
    const { producer, transport } = await scripted([script], { deadlineMs: deadline.ms });
    const failed = errorOf(producer.produce('order.created', 1));
    await until(() => transport.requests.length > 2);
    deadline.expire();
    const error = await failed;
    expect(error).toBeInstanceOf(NotStoredError);
    expect((error as NotStoredError).attempts).toBeGreaterThan(1);
  });

  it('is not stored or indeterminate depending on whether the attempt at the deadline was written', async () => {
    const connecting: Script = (_messages, { signal }) =>
      new Promise((_resolve, reject) => {
        signal.addEventListener('abort', () => reject(new TransportError('given up', false)));
      });
    for (const [script, type] of [
      [connecting, NotStoredError],
      [silence, ProduceIndeterminateError],
    ] as const) {
      const { producer } = await scripted([script], { deadlineMs: 5, timeoutMs: 60_000 });
      const errors = await Promise.all([1, 2].map((content) => errorOf(producer.produce('order.created', content))));
      for (const error of errors) expect(error).toBeInstanceOf(type);
      expect(errors[0]).toMatchObject({
        attempts: 1,
        reason: 'the deadline passed during an attempt: given up',
      });
    }
  });

  it('is indeterminate on a 401 and rejected on a 422 after an attempt that may have stored it', async () => {
    const login = await scripted([cut, status(401)]);
    expect(await errorOf(login.producer.produce('order.created', 1))).toBeInstanceOf(ProduceIndeterminateError);
    const message = await scripted([cut, status(422)]);
    expect(await errorOf(message.producer.produce('order.created', 1))).toBeInstanceOf(ProduceRefusedError);
  });

  it.each([
    ['2', 2000],
    [new Date(Date.UTC(2026, 0, 1) + 3000).toUTCString(), 3000],
    ['nonsense', 1],
    ['900', 500_000],
  ])('honors Retry-After up to the deadline: %s', async (retryAfter, expected) => {
    const { producer, clock } = await scripted([status(429, {}, { 'retry-after': retryAfter }), acknowledge()], {
      deadlineMs: 500_000,
    });
    await producer.produce('order.created', 1);
    expect(clock.asked).toEqual([expected]);
  });
});

describe('a signal', () => {
  it('that is already aborted prevents the send', async () => {
    const { producer, transport } = await scripted([acknowledge()]);
    const reason = new Error('the user left');
    expect(await errorOf(producer.produce('order.created', 1, { signal: AbortSignal.abort(reason) }))).toBe(reason);
    expect(transport.requests).toEqual([]);
  });

  it('that aborts during serialization prevents the send', async () => {
    const { producer, transport } = await scripted([acknowledge()]);
    const controller = new AbortController();
    const reason = new Error('the user left');
    const content = { toJSON: () => controller.abort(reason) ?? 1 };
    expect(await errorOf(producer.produce('order.created', content, { signal: controller.signal }))).toBe(reason);
    expect(transport.requests).toEqual([]);
  });

  it('removes its message from the queue and leaves the others', async () => {
    const { producer, transport } = await scripted([acknowledge()]);
    const controller = new AbortController();
    const first = producer.produce('order.created', 1);
    const second = producer.produce('order.created', 2, { signal: controller.signal });
    const third = producer.produce('order.created', 3);
    const reason = new Error('the user left');
    controller.abort(reason);
    expect(await errorOf(second)).toBe(reason);
    expect(await results([first, third])).toEqual(['ACK 0', 'ACK 1']);
    expect(transport.contents).toEqual([[1, 3]]);
  });

  it('makes a message in flight indeterminate and unblocks the queue', async () => {
    const { producer, transport } = await scripted([silence, acknowledge()]);
    const controller = new AbortController();
    const first = errorOf(producer.produce('order.created', 1, { signal: controller.signal }));
    await until(() => transport.requests.length === 1);
    const second = producer.produce('order.created', 2);
    controller.abort(new Error('the user left'));
    expect(await first).toBeInstanceOf(ProduceIndeterminateError);
    expect(await results([second])).toEqual(['ACK 0']);
    expect(transport.contents).toEqual([[1], [2]]);
  });

  it('aborted from onSent of another message in the batch makes its message indeterminate', async () => {
    const { producer, transport, events } = await scripted([acknowledge()]);
    const controller = new AbortController();
    const first = producer.produce('order.created', 1, { onSent: () => controller.abort(new Error('one is enough')) });
    const second = errorOf(producer.produce('order.created', 2, { signal: controller.signal }));
    expect(await results([first])).toEqual(['ACK 0']);
    expect(await second).toBeInstanceOf(ProduceIndeterminateError);
    expect(transport.contents).toEqual([[1, 2]]);
    expect(events.map((line) => line.split(' ')[0])).toEqual(['indeterminate', 'acknowledged']);
  });

  it('shared by many messages has one listener, and none after they settle', async () => {
    const { producer } = await scripted([acknowledge(), silence]);
    const controller = new AbortController();
    const { signal } = controller;
    const messages = Array.from({ length: 50 }, (_, content) => ({ topic: 'order.created', content }));
    const first = producer.produceBatch(messages, { signal });
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    expect((await first).filter(({ error }) => error === undefined)).toHaveLength(50);
    expect(getEventListeners(signal, 'abort')).toHaveLength(0);
    const second = producer.produceBatch(messages, { signal });
    controller.abort(new Error('the user left'));
    expect((await second).filter(({ error }) => error === signal.reason)).toHaveLength(50);
  });

  it('ends the backoff between attempts', async () => {
    const clock = new ManualClock();
    const { producer, transport } = await scripted([unreachable, acknowledge()], { clock });
    const controller = new AbortController();
    const produced = errorOf(producer.produce('order.created', 1, { signal: controller.signal }));
    await until(() => clock.waiting === 1);
    controller.abort(new Error('the user left'));
    expect(await produced).toBe(controller.signal.reason);
    expect(transport.requests).toHaveLength(1);
    // The next message does not wait for the rest of the backoff.
    expect(await results([producer.produce('order.created', 2)])).toEqual(['ACK 0']);
  });
});

describe('messages produced together', () => {
  it('share one request in call order, and each gets its own receipt', async () => {
    const { producer, transport } = await scripted([acknowledge()]);
    const produced = [1, 2, 3].map((content) => producer.produce('order.created', content));
    expect(await results(produced)).toEqual(['ACK 0', 'ACK 1', 'ACK 2']);
    expect(transport.contents).toEqual([[1, 2, 3]]);
    expect(transport.requests[0]).toMatchObject({
      path: '/messages/batch',
      headers: { 'content-type': 'application/x-ndjson' },
    });
  });

  it('accumulate while a request is in flight', async () => {
    const { producer, transport } = await scripted([acknowledge()]);
    const first = producer.produce('order.created', 1);
    await until(() => transport.requests.length === 1);
    const later = [2, 3].map((content) => producer.produce('order.created', content));
    expect(await results([first, ...later])).toEqual(['ACK 0', 'ACK 1', 'ACK 2']);
    expect(transport.contents).toEqual([[1], [2, 3]]);
  });

  it('use separate concurrent requests for different topics', async () => {
    const { producer, transport } = await scripted([silence, acknowledge()], { timeoutMs: 60_000 });
    const controller = new AbortController();
    const hanging = errorOf(producer.produce('order.created', 1, { signal: controller.signal }));
    await until(() => transport.requests.length === 1);
    expect(await results([producer.produce('order.paid', 2)])).toEqual(['ACK 0']);
    controller.abort();
    expect(await hanging).toBeInstanceOf(ProduceIndeterminateError);
  });

  it('respect the batch limits for messages and bytes', async () => {
    const counted = await scripted([acknowledge()], { batch: { maxMessages: 2 } });
    await Promise.all([1, 2, 3, 4, 5].map((content) => counted.producer.produce('order.created', content)));
    expect(counted.transport.contents).toEqual([[1, 2], [3, 4], [5]]);
    const weighed = await scripted([acknowledge()], { batch: { maxBytes: 200 } });
    const large = 'x'.repeat(300);
    await Promise.all(
      [1, large, 2, 3].map((content, index) => weighed.producer.produce('order.created', content, { id: `${index}` })),
    );
    expect(weighed.transport.contents).toEqual([[1], [large], [2, 3]]);
  });

  it('get their receipts after the next request is sent if that request is already full', async () => {
    const { producer, transport } = await scripted([acknowledge()], { batch: { maxMessages: 2 } });
    const requests = [1, 2, 3, 4, 5].map((content) =>
      producer.produce('order.created', content).then(() => transport.requests.length),
    );
    expect(await Promise.all(requests)).toEqual([2, 2, 2, 2, 3]);
  });

  it('get their receipts before the next request is sent if it can take more messages', async () => {
    const { producer, transport } = await scripted([acknowledge()], { batch: { maxMessages: 2 } });
    const produced = [1, 2, 3].map((content) => producer.produce('order.created', content));
    await produced[0];
    await Promise.all([...produced, producer.produce('order.created', 4)]);
    expect(transport.contents).toEqual([
      [1, 2],
      [3, 4],
    ]);
  });

  it('are stored once with receipts in order, even if a caller aborts an already stored message', async () => {
    const transport = new ImmediateTransport(acknowledge());
    const { producer } = await scripted([], { transport, batch: { maxMessages: 2 } });
    const controller = new AbortController();
    const order: number[] = [];
    const produce = (content: number, signal?: AbortSignal): Promise<Receipt> =>
      producer.produce('order.created', content, { signal });
    const produced = [produce(1), produce(2), produce(3, controller.signal), produce(4)];
    void produced[0]?.then(() => controller.abort());
    produced.forEach((each, index) => void each.then(() => order.push(index)));
    expect(await results(produced)).toEqual(['ACK 0', 'ACK 1', 'ACK 2', 'ACK 3']);
    expect(order).toEqual([0, 1, 2, 3]);
  });

  it('wait for lingerMs or until the batch is full', async () => {
    const clock = new ManualClock();
    const { producer, transport } = await scripted([acknowledge()], { clock, lingerMs: 20, batch: { maxMessages: 3 } });
    const first = producer.produce('order.created', 1);
    await until(() => clock.waiting === 1);
    const second = producer.produce('order.created', 2);
    await setImmediate();
    expect(transport.requests).toEqual([]);
    clock.advance(20);
    expect(await results([first, second])).toEqual(['ACK 0', 'ACK 1']);
    const third = producer.produce('order.created', 3);
    await until(() => clock.waiting === 1);
    expect(
      await results([third, producer.produce('order.created', 4), producer.produce('order.created', 5)]),
    ).toHaveLength(3);
    expect(transport.contents).toEqual([
      [1, 2],
      [3, 4, 5],
    ]);
  });

  it('are sent as an array if one has a line break, and separately if their traces differ', async () => {
    const { producer, transport } = await scripted([acknowledge()]);
    await Promise.all([producer.produce('order.created', rawJson('{\n"a":1}')), producer.produce('order.created', 2)]);
    expect(transport.requests[0]?.headers['content-type']).toBe('application/json');
    const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
    await Promise.all(
      [3, 4, 5].map((content) => producer.produce('order.created', content, content === 4 ? { traceparent } : {})),
    );
    expect(transport.contents).toEqual([[{ a: 1 }, 2], [3], [4], [5]]);
    expect(transport.requests.map(({ headers }) => headers['traceparent'])).toEqual([
      undefined,
      undefined,
      traceparent,
      undefined,
    ]);
  });

  it('get individual results, and retries precede newer messages', async () => {
    const mixed: Script = (messages) =>
      answer(
        400,
        messages.map(({ topic }, index) =>
          index === 0
            ? { acknowledgement: 'ACK', topic, offset: 0 }
            : index === 2
              ? { status: 400, acknowledgement: 'NACK', reason: 'no' }
              : { status: 503, acknowledgement: 'NACK', reason: 'later' },
        ),
      );
    const { producer, transport } = await scripted([mixed, acknowledge()]);
    const produced = [1, 2, 3, 4].map((content) => producer.produce('order.created', content));
    await until(() => transport.requests.length === 1);
    produced.push(producer.produce('order.created', 5));
    expect(await results(produced)).toEqual(['ACK 0', 'ACK 0', 'ProduceRefusedError', 'ACK 1', 'ACK 2']);
    expect(transport.contents).toEqual([
      [1, 2, 3, 4],
      [2, 4, 5],
    ]);
  });

  it('are split when the batch is too large, until the oversized message is rejected alone', async () => {
    const tooLarge: Script = (messages, request) =>
      messages.some(({ content }) => content === 3)
        ? answer(413, { acknowledgement: 'NACK', reason: 'too large' })
        : accept(messages, request);
    const accept = acknowledge();
    const { producer, transport, clock } = await scripted([tooLarge]);
    const produced = [1, 2, 3, 4].map((content) => producer.produce('order.created', content));
    expect(await results(produced)).toEqual(['ACK 0', 'ACK 1', 'ProduceRefusedError', 'ACK 2']);
    expect(transport.contents[0]).toEqual([1, 2, 3, 4]);
    expect(transport.contents[1]).toEqual([1, 2]);
    expect(clock.asked).toEqual([]);
  });

  it('are retried when the batch response does not cover each of them', async () => {
    const short: Script = () => answer(200, [{ acknowledgement: 'ACK', topic: 'order.created', offset: 0 }]);
    const whole = status(200, { acknowledgement: 'ACK', offset: 1 });
    const { producer, transport } = await scripted([short, whole, acknowledge()]);
    expect(await results([1, 2].map((content) => producer.produce('order.created', content)))).toEqual([
      'ACK 0',
      'ACK 1',
    ]);
    expect(transport.requests).toHaveLength(3);
  });

  it('each get a result from produceBatch, which does not reject', async () => {
    const { producer } = await scripted([acknowledge()]);
    const [first, second, third] = await producer.produceBatch([
      { topic: 'order.created', content: 1 },
      { topic: 'order created', content: 2 },
      { topic: 'order.paid', content: 3, id: 'c' },
    ]);
    expect(first?.receipt).toMatchObject({ topic: 'order.created', offset: 0 });
    expect(second?.error).toBeInstanceOf(ProduceRefusedError);
    expect(third?.receipt).toEqual({ outcome: 'acknowledged', topic: 'order.paid', offset: 0, id: 'c' });
  });
});

describe('producer memory', () => {
  it('is limited: excess messages fail immediately, and settled messages free capacity', async () => {
    const { producer, transport } = await scripted([acknowledge()], { pendingMaxBytes: 2000 });
    const produced = [1, 2, 3, 4, 5].map((content) => producer.produce('order.created', content));
    const full = await Promise.allSettled(produced);
    expect(full.map(({ status: outcome }) => outcome)).toEqual([
      'fulfilled',
      'fulfilled',
      'fulfilled',
      'rejected',
      'rejected',
    ]);
    expect(await errorOf(produced[4] as Promise<Receipt>)).toBeInstanceOf(ProducerFullError);
    expect(transport.contents).toEqual([[1, 2, 3]]);
    expect(await results([producer.produce('order.created', 6)])).toEqual(['ACK 3']);
    expect(await results([producer.produce('order.created', 'x'.repeat(5000))])).toEqual(['ACK 4']);
  });

  it('counts two bytes per character for a string that is not all ASCII', async () => {
    const capacity = async (letter: string): Promise<number> => {
      const { producer } = await scripted([acknowledge()], { pendingMaxBytes: 20_000 });
      const produced = Array.from({ length: 20 }, () => producer.produce('order.created', letter + 'x'.repeat(1_400)));
      return (await Promise.allSettled(produced)).filter(({ status: outcome }) => outcome === 'fulfilled').length;
    };
    expect([await capacity('x'), await capacity('€')]).toEqual([10, 5]);
  });
});

describe('an observer', () => {
  it('that throws or rejects does not affect the message', async () => {
    const observer = {
      acknowledged: () => {
        throw new Error('broken');
      },
      repeated: () => Promise.reject(new Error('broken')) as unknown as void,
    };
    const { producer } = await scripted([unreachable, acknowledge()], { observer });
    expect(await results([producer.produce('order.created', 1)])).toEqual(['ACK 0']);
  });
});

describe('a closing producer', () => {
  it('waits for the request in flight, sends queued messages and accepts no new ones', async () => {
    const { producer, transport } = await scripted([acknowledge()]);
    const first = producer.produce('order.created', 1);
    await until(() => transport.requests.length === 1);
    const second = producer.produce('order.created', 2);
    const { closed } = await withoutTimeout(CLOSE_GRACE_MS, async () => ({ closed: producer.close() }));
    expect(await errorOf(producer.produce('order.created', 3))).toBeInstanceOf(ProducerClosedError);
    await closed;
    expect(await results([first, second])).toEqual(['ACK 0', 'ACK 1']);
    expect(producer.close()).toBe(closed);
    // The caller owns the transport.
    expect(transport.isClosed).toBe(false);
  });

  it('notifies all callers before it resolves, even if the queued messages were aborted', async () => {
    const controller = new AbortController();
    const notified: string[] = [];
    let closed: Promise<unknown> | undefined;
    const acknowledged = (): void => {
      controller.abort();
      closed = setImmediate()
        .then(() => producer.close())
        .then(() => notified.push('closed'));
    };
    const { producer } = await scripted([acknowledge()], { observer: { acknowledged }, batch: { maxMessages: 1 } });
    const first = producer.produce('order.created', 1).then(() => notified.push('receipt'));
    await errorOf(producer.produce('order.created', 2, { signal: controller.signal }));
    await Promise.all([first, closed]);
    expect(notified).toEqual(['receipt', 'closed']);
  });

  it('does not retry', async () => {
    const clock = new ManualClock();
    const { producer } = await scripted([cut, unreachable], { clock });
    const produced = producer.produce('order.created', 1);
    await until(() => clock.waiting === 1);
    const [error] = await Promise.all([errorOf(produced), producer.close()]);
    expect(error).toBeInstanceOf(ProduceIndeterminateError);
  });
});
