import { runInNewContext } from 'node:vm';
import { describe, expect, it } from '@jest/globals';
import { Decimal } from '@prisma/client/runtime/index-browser';
import { transformSync } from '@swc/core';
import * as fc from 'fast-check';
import { PayloadClasses, readPayload, writePayload } from './index.js';

class Order {
  static created = 0;
  items: Item[] = [];

  constructor(readonly id = 7) {
    Order.created += 1;
  }

  get label(): string {
    return `order ${this.id}`;
  }
}

class Item {
  constructor(readonly order: Order) {}
}

const SECRET = 'class Secret { #value = 1; get value() { return this.#value; } }';

function send(args: unknown[], types: unknown[] = []) {
  const classes = new PayloadClasses(types, 'Ledger.book');
  const warnings: string[] = [];
  const warn = (warning: string, path: () => string) => warnings.push(`${path()} ${warning}`);
  const json = JSON.stringify(writePayload(args, { classes, maxBytes: 100_000, warn }));
  return { json, warnings, arrived: readPayload(JSON.parse(json), classes) };
}

describe('a payload', () => {
  it('arrives as it was sent', async () => {
    const key = fc.oneof(fc.string(), fc.constantFrom('$type', '$class', '$$type', '1', 'value', 'prototype'));
    const values = [fc.string(), fc.double(), fc.bigInt(), fc.date({ noInvalidDate: true }), fc.constant(undefined)];
    const anything = fc.anything({ key, values, withMap: true, withSet: true, maxDepth: 3, maxKeys: 3 });
    const property = fc.property(anything, anything, (one, other) => {
      const args = [one, other, { other, one }];
      expect(send(args).arrived).toEqual(args);
    });
    await fc.assert(property, { seed: 1, numRuns: 300 });
  });

  it('keeps its stored form', () => {
    const order = new Order();
    const args = [order, new Date(0), Buffer.from('hi'), 1n, undefined, new Map([[{ $set: NaN }, new Set([order])]])];
    const { json, arrived } = send(args, [Order]);

    expect(arrived).toStrictEqual(args);
    expect(JSON.parse(json)).toEqual([
      { $class: 'Order', id: 7, items: [] },
      { $type: 'Date', value: '1970-01-01T00:00:00.000Z' },
      { $type: 'Buffer', value: 'aGk=' },
      { $type: 'bigint', value: '1' },
      { $type: 'undefined' },
      {
        $type: 'Map',
        value: [[{ $$set: { $type: 'number', value: 'NaN' } }, { $type: 'Set', value: [{ $type: 'ref', value: 0 }] }]],
      },
    ]);
  });

  it('keeps rarer values, and those of another realm', () => {
    const args = [/a\/b/gi, new URL('https://example.com/a'), new Uint8Array([1]), -0, null];
    expect(send(args).arrived).toStrictEqual(args);
    expect(send([new Date(NaN)]).arrived[0].getTime()).toBeNaN();
    const { arrived, warnings } = send([runInNewContext('({ at: new Date(1), ids: new Set([1]) })')]);
    expect([arrived, warnings]).toStrictEqual([[{ at: new Date(1), ids: new Set([1]) }], []]);
  });

  it('treats __proto__ and constructor as data', () => {
    const json = '{"__proto__":{"isAdmin":true},"constructor":"x"}';
    const [arrived] = send([JSON.parse(json)]).arrived;

    expect([JSON.stringify(arrived), arrived.isAdmin]).toEqual([json, undefined]);
  });

  it('gets its classes and cycles back, without a call of a constructor', () => {
    const order = new Order();
    order.items.push(new Item(order));
    const { created } = Order;
    const [arrived] = send([order], [Order, Item, Object, undefined]).arrived;

    expect([arrived.label, Order.created]).toEqual(['order 7', created]);
    expect(arrived.items[0]).toBeInstanceOf(Item);
    expect(arrived.items[0].order).toBe(arrived);
  });

  it('warns of what does not arrive as it was sent', () => {
    class Rush extends Order {}
    class Gift extends Order {
      override get label(): string {
        return 'gift';
      }
    }
    const { arrived, warnings } = send([{ item: new Item(new Rush()) }, new Gift(), { [Symbol('a')]: 1 }], [Order]);

    expect(arrived).toStrictEqual([{ item: { order: new Order() } }, { id: 7, items: [] }, {}]);
    expect(warnings).toEqual([
      'args[0].item is an instance of Item, and arrives without its class; add Item to the option classes',
      'args[0].item.order is an instance of Rush, and arrives as Order; add Rush to the option classes',
      'args[1] is an instance of Gift, and arrives without its class; add Gift to the option classes',
      'args[2] has a field with a symbol as its key, which is not stored',
    ]);
  });

  it('keeps an error with its cause and its fields', () => {
    class Declined extends Error {
      code = 51;
    }
    const error = new Declined('no funds', { cause: new TypeError('empty') });
    const { arrived, warnings } = send([error], [Declined]);
    const [{ message, stack, code, cause }] = arrived;

    expect(arrived[0]).toBeInstanceOf(Declined);
    expect([message, stack, code, String(cause), warnings]).toEqual([
      'no funds',
      error.stack,
      51,
      'TypeError: empty',
      [],
    ]);
  });

  it('keeps the class of a built-in error', () => {
    const { arrived } = send([new TypeError('a'), new AggregateError([new RangeError('b')]), new Error('c')]);

    expect(arrived.map((error) => error.constructor)).toEqual([TypeError, AggregateError, Error]);
    expect(arrived[1].errors[0]).toBeInstanceOf(RangeError);
  });

  it('warns that a subclass of Date loses its class and fields', () => {
    class ZonedDate extends Date {
      zone = 'Asia/Seoul';
    }

    expect(send([new ZonedDate(0)], [ZonedDate]).warnings).toEqual([
      'args[0] is an instance of ZonedDate, and arrives as a plain Date',
    ]);
  });

  it("keeps Prisma's Decimal", () => {
    expect(String(send([new Decimal('1.10')], [Decimal]).arrived[0].plus(1))).toBe('2.1');
  });

  const nested = (depth: number): unknown => Array.from({ length: depth }).reduce((inner) => [inner], 1);
  const unreadable = Object.defineProperty({}, 'user', { enumerable: true, get: () => JSON.parse('') });

  it.each([
    ['a function', { trx: () => 1 }, 'args[0].trx is a function'],
    ['a symbol', { 'a b': [Symbol('a')] }, 'args[0]["a b"][0] is a symbol'],
    ['a promise', { user: Promise.resolve() }, 'args[0].user is an instance of Promise, whose content cannot be read'],
    ['a long text', { pdf: 'x'.repeat(100_001) }, 'args[0].pdf makes the event larger than 100000 bytes'],
    ['a large buffer', { pdf: Buffer.alloc(100_001) }, 'args[0].pdf makes the event larger'],
    ['a huge empty array', Object.assign([], { length: 2 ** 31 }), 'makes the event larger'],
    ['deep nesting', nested(100_000), '… is nested more than 250 levels deep'],
    ['a getter that throws', unreadable, 'args[0].user cannot be read: Unexpected end'],
  ])('with %s is rejected with the path', (_name, value, message) => {
    expect(() => send([value])).toThrow(message);
  });

  it.each(['es2021', 'es2022'] as const)('with inherited #private fields for %s is rejected', (target) => {
    const { code } = transformSync(SECRET, { swcrc: false, jsc: { target } });
    const token = runInNewContext(`${code}; new (class Token extends Secret {})()`);

    expect(() => send([{ token }])).toThrow(
      'args[0].token is an instance of Token, whose #private fields would be lost',
    );
  });

  it('may have a class with a static #private field', () => {
    const Counted = runInNewContext('(class Counted { static #n = 0; static next() { return this.#n++; } })');

    expect(send([new Counted()], [Counted]).arrived[0]).toBeInstanceOf(Counted);
  });

  it('cannot have two classes with one name', () => {
    expect(() => send([], [Item, runInNewContext('(class Item {})')])).toThrow('has two classes named "Item"');
  });
});
