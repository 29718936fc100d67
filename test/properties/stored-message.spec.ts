import { describe, expect, it } from '@jest/globals';
import { bytesOf } from '../../src/foundation/core/index.js';
import { type Message, PublishRefusedError, readPublish, readStored } from '../../src/foundation/message/index.js';
import * as fc from '../support/fast-check.js';

const space = fc.string({ unit: fc.constantFrom(' ', '\n', '\r', '\t'), maxLength: 3 });

const scalar = fc.oneof(
  fc.constantFrom('1.0', '1e400', '-0', '-0.0', '1E+2', '0.10', '12345678901234567890123', 'true', 'false'),
  fc.constantFrom('"\\ud800"', '"\\u0041\\/"', '"\\"\\\\"', '"주문 😀"', '"\u2028"'),
  fc.string({ unit: 'grapheme' }).map((text) => JSON.stringify(text)),
);

/**
 * JSON as a producer may write it: any number format, duplicate fields, any white space. It is built as a string
 * because an object cannot represent that.
 */
const { content } = fc.letrec<{ content: string; array: string; object: string }>((tie) => ({
  content: fc.oneof({ maxDepth: 4, withCrossShrink: true }, scalar, tie('array'), tie('object')),
  array: fc
    .tuple(fc.array(fc.oneof(fc.constant('null'), tie('content')), { maxLength: 3 }), space)
    .map(([items, s]) => `[${s}${items.join(`${s},`)}${s}]`),
  object: fc
    .tuple(
      fc.array(fc.tuple(fc.constantFrom('"a"', '"\\u0061"', '"__proto__"', '""', '"topic"'), tie('content')), {
        maxLength: 3,
      }),
      space,
    )
    .map(([fields, s]) => `{${s}${fields.map(([name, value]) => `${name}${s}:${value}`).join(`,${s}`)}${s}}`),
}));

const id = fc.stringMatching(/^[\x21\x23-\x5b\x5d-\x7e]{1,96}$/);
const trace = fc.record({
  traceparent: fc.constantFrom(undefined, 'nonsense', '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'),
  tracestate: fc.constantFrom(undefined, '', 'a=b', 'a="\\', 'rojo=00f067aa0ba902b7, congo=t61rcWkgMzE'),
});

function outcomeOf(body: Buffer): Message | PublishRefusedError {
  try {
    return readPublish(body, {});
  } catch (error) {
    if (error instanceof PublishRefusedError) return error;
    throw error;
  }
}

describe('a stored publish', () => {
  it("is the producer's exact object with the broker fields before the closing brace", async () => {
    const fields = fc.record({
      topic: fc.constantFrom('"order.created"', '{"name":"order.created"}', '"order\\u002ecreated"'),
      content,
      id: fc.option(id, { nil: undefined }),
      key: fc.constantFrom(undefined, '"k"', '"\\u00e9"'),
      headers: fc.constantFrom(undefined, '{}', '{"a":"1"}'),
    });
    await fc.assert(
      fc.property(fields, fc.boolean(), space, trace, fc.nat(), (given, idAsHeader, s, headers, timestampMs) => {
        const serialized = Object.entries(given)
          .filter(([name, value]) => value !== undefined && !(name === 'id' && idAsHeader))
          .map(([name, value]) => `"${name}"${s}:${s}${name === 'id' ? `"${value}"` : value}`);
        const object = `{${s}${serialized.join(`${s},`)}${s}}`;
        const idempotencyKey = idAsHeader ? given.id : undefined;

        const message = readPublish(Buffer.from(`${s}${object}${s}`), { ...headers, idempotencyKey });
        const stored = bytesOf(message.stored(timestampMs));

        const head = Buffer.from(object).subarray(0, -1);
        expect(stored.subarray(0, head.length)).toEqual(head);
        const tracestate =
          headers.traceparent?.startsWith('00-') && headers.tracestate !== '' ? headers.tracestate : undefined;
        const added = {
          id: idempotencyKey,
          traceparent: headers.traceparent?.startsWith('00-') ? headers.traceparent : undefined,
          tracestate,
          timestamp: timestampMs,
        };
        expect(stored.subarray(head.length).toString()).toBe(`,${JSON.stringify(added).slice(1)}`);
        expect(JSON.parse(stored.toString())).toMatchObject(JSON.parse(JSON.stringify(added)) as object);

        expect(message.content).toEqual(Buffer.from(given.content));
        expect(readStored(stored)).toMatchObject({ topic: 'order.created', content: Buffer.from(given.content) });
        expect(readStored(stored)?.id).toBe(given.id);
      }),
      { numRuns: 2000 },
    );
  });

  it('is either a valid message or a 400 rejection, for any bytes', async () => {
    const valid = fc
      .tuple(content, id)
      .map(([value, text]) => Buffer.from(`{"topic":"a.b","id":"${text}","content":${value}}`));
    await fc.assert(
      fc.property(
        fc.oneof(
          fc.uint8Array().map((bytes) => Buffer.from(bytes)),
          valid,
        ),
        fc.nat(),
        fc.integer({ min: 0, max: 255 }),
        (body, at, byte) => {
          if (body.length > 0) body[at % body.length] = byte;
          const outcome = outcomeOf(body);
          if (outcome instanceof PublishRefusedError) return outcome.status === 400 && outcome.reason !== '';
          return JSON.parse(bytesOf(outcome.stored(1)).toString()) !== null;
        },
      ),
      { numRuns: 5000 },
    );
  });
});
