import { IncomingMessage } from 'node:http';
import { createRequire } from 'node:module';
import { Socket } from 'node:net';
import { runInNewContext } from 'node:vm';
import { describe, expect, it } from '@jest/globals';
import { Exclude, Expose, instanceToPlain, Transform, Type } from 'class-transformer';
import * as fc from 'fast-check';
import 'reflect-metadata';
import { HASH, LIBRARIES } from '../../../../test/durable/library-values.js';
import { OptionRules } from '../../../foundation/common/options/index.js';
import { assertCodecs } from '../codecs.option.js';
import { PayloadClasses, type PayloadSettings, readPayload, writePayload } from './index.js';

const build = (types: unknown[] = [], settings: PayloadSettings = {}) =>
  new PayloadClasses(types, 'Ledger.book', { useToJson: true, toPlain: instanceToPlain, ...settings });

function send(value: unknown, classes = build(), reader = classes) {
  const warnings: string[] = [];
  const warn = (warning: string, path: () => string) => warnings.push(`${path()} ${warning}`);
  const json = JSON.stringify(writePayload([value], { classes, maxBytes: 100_000, warn }));
  return { json, warnings, arrived: readPayload(JSON.parse(json), reader, classes.marks)[0] };
}

class Money {
  readonly #cents: bigint;

  constructor(cents: bigint) {
    this.#cents = cents;
  }

  toJSON(): string {
    return String(this.#cents);
  }
}
const money = {
  name: 'money',
  type: Money,
  encode: (each) => [each.toJSON()],
  decode: ([text]) => new Money(BigInt(text)),
};

class User {
  hash = HASH;
  id = 7;

  constructor(public data?: unknown) {}

  toJSON(): object {
    return { data: this.data };
  }
}

describe.each(Object.entries(LIBRARIES))('a value of %s', (_name, { sample, read, reads }) => {
  it('is stored without a hidden field, and no warning names an internal class', () => {
    const { event, classes } = sample();
    const [unlisted, listed] = [send(event), send(event, build(classes))];

    expect([read(unlisted.arrived), read(listed.arrived)]).toEqual([reads, reads]);
    expect(unlisted.json).not.toContain(HASH);
    expect([...unlisted.warnings, ...listed.warnings].join('\n')).not.toMatch(/add (?!User)\w+ to the option/);
  }, 60_000);
});

describe.each(['mongoose-7', 'mongoose-8', 'mongoose'])('a document of %s', (name) => {
  const UUID = '09190f70-3d30-11e5-8814-0f4df9a59c41';

  function orderWith(values: object, toJSON = {}) {
    const library = new (createRequire(import.meta.url)(name).Mongoose)({ autoCreate: false, autoIndex: false });
    const Buyer = library.model('Buyer', new library.Schema({}));
    const fields = { buyer: { type: 'ObjectId', ref: 'Buyer' }, items: [{ file: 'Buffer' }], tokens: ['UUID'] };
    const Order = library.model('Order', new library.Schema(fields, { toJSON }));
    return new Order({ buyer: new Buyer(), ...values });
  }

  it('keeps the ids of the documents in it, but not in its JSON', () => {
    const order = orderWith({ items: [{}] });
    const { arrived } = send(order);

    expect([arrived.buyer.id, arrived.items[0].id]).toEqual([order.buyer.id, order.items[0].id]);
    expect(JSON.stringify(arrived)).toBe(JSON.stringify(order));
  });

  it('keeps its buffers and UUIDs', () => {
    const { arrived } = send(orderWith({ items: [{ file: 'text' }], tokens: [UUID] }));

    expect([String(arrived.items[0].file), arrived.tokens]).toEqual(['text', [UUID]]);
  });

  it('gets nothing of an item that its JSON hides', () => {
    const transform = (_document, json) => ({ ...json, items: json.items?.slice(1) });
    const order = orderWith({ items: [{ file: HASH }, { file: 'text' }] }, { transform });
    const [item] = send(order).arrived.items;

    expect(item.id).not.toBe(order.items[0].id);
    expect(String(Buffer.from(item.file))).toBe('text');
  });
});

describe('a Reference of MikroORM', () => {
  function sendOrder(primaryKey: string, { isPopulated = true, useToJson = true } = {}) {
    const { MikroORM, EntitySchema, Reference } = createRequire(import.meta.url)('@mikro-orm/postgresql');
    class Buyer {}
    class Order {}
    const [id, user] = [
      { type: 'number', primary: true },
      { kind: 'm:1', entity: () => Buyer, ref: true },
    ];
    const entities = [
      new EntitySchema({ class: Buyer, properties: { [primaryKey]: id, email: { type: 'string' } } }),
      new EntitySchema({ class: Order, properties: { id, user } }),
    ];
    const { em } = new MikroORM({ entities, dbName: 'unused' });
    const order = em.fork().create(Order, { id: 1, user: { [primaryKey]: 6, email: 'a' } });
    order.user.populated(isPopulated);
    return send(order, build([Order, Buyer, Reference], { useToJson }));
  }

  it.each([true, false])('keeps its id (useToJson: %s)', (useToJson) => {
    const { arrived, warnings } = sendOrder('id', { useToJson });

    expect([arrived.user.id, arrived.user.unwrap().email, warnings]).toEqual([6, 'a', []]);
  });

  it('is warned of if its primary key has another name', () => {
    expect(sendOrder('code').warnings).toEqual([
      expect.stringMatching(/^args\[0\].user arrives without code, .* emit/),
    ]);
  });

  it.each(['id', 'code'])('is warned of if it arrives as its %s', (primaryKey) => {
    const { arrived, warnings } = sendOrder(primaryKey, { isPopulated: false });

    expect([arrived.user, warnings[1]]).toEqual([6, expect.stringContaining('relation user, of which toJSON keeps')]);
  });

  it('leaves a known class whose toJSON reads such an id with its JSON', () => {
    class Handle {}
    class Placed {
      user = Object.defineProperty(new Handle(), 'id', { get: () => 6 });

      toJSON(): object {
        return { userId: this.user.id };
      }
    }

    expect(send(new Placed(), build([Placed, Handle])).json).toBe('[{"userId":6}]');
  });

  it("leaves an id to the getter of its class, even if the instance has one too, as with MobX's computed", () => {
    class Draft {
      revision = 1;

      get id(): string {
        return `draft-${this.revision}`;
      }
    }
    const draft = Object.defineProperty(new Draft(), 'id', { get: () => 'draft-1' });
    const { arrived, warnings } = send(draft, build([Draft]));
    arrived.revision = 2;

    expect([arrived.id, warnings]).toEqual(['draft-2', []]);
  });

  it.each([() => JSON.parse(''), () => Promise.resolve(6)])('loses only an id that is unusable (%#)', (get) => {
    class Lazy {}
    const { json, warnings } = send(Object.defineProperty(new Lazy(), 'id', { get }), build([Lazy]));

    expect([json, warnings]).toEqual(['[{"$class":"Lazy"}]', [expect.stringContaining('arrives without id')]]);
  });
});

describe('an instance with toJSON', () => {
  it('keeps its id, but not in its JSON', () => {
    const { json, arrived } = send(new User(1));

    expect([json, arrived.id, JSON.stringify(arrived)]).toEqual(['[{"data":1,"$id":7}]', 7, '{"data":1}']);
  });

  it('keeps a known class if the copy has the same JSON, and is checked once in an event', () => {
    let calls = 0;
    class Counted extends User {
      override toJSON(): object {
        calls += 1;
        return super.toJSON();
      }
    }
    const classes = build([Counted]);
    expect(() => send(new Counted('x'.repeat(100_001)), classes)).toThrow('larger than');
    calls = 0;
    const all = [1, 2n, 3].map((data) => new Counted(data));

    expect(send(all, classes).arrived).toStrictEqual(all);
    expect(calls).toBe(2);
  });

  it('has the form that it has as the first event, whatever came before', () => {
    class Line {
      total(): number {
        return 5;
      }
    }
    class Order {
      constructor(
        readonly lines: Line[],
        readonly isDraft: boolean,
      ) {}

      toJSON(): object {
        return { totals: this.isDraft ? [] : this.lines.map((line) => line.total()) };
      }
    }
    const orders = [new Order([], false), new Order([new Line()], false), new Order([new Line()], true)];
    const asFirst = orders.map((order) => send(order, build([Order])).json);

    expect(asFirst).toEqual([expect.stringContaining('$class'), '[{"totals":[5]}]', expect.stringContaining('$class')]);
    for (const first of orders) {
      const classes = build([Order]);
      send(first, classes);
      expect(orders.map((order) => send(order, classes).json)).toEqual(asFirst);
    }
  });

  it('follows toJSON if a copy of its known class would not work', () => {
    const texts = new WeakMap();
    class Note {
      toJSON(): unknown {
        return texts.get(this);
      }
    }
    const note = new Note();
    texts.set(note, 'text');

    expect(send([note, new Money(5n)], build([Note, Money])).arrived).toEqual(['text', '5']);
  });

  it('keeps a known class whose toJSON returns the JSON text of an unknown one', () => {
    class Account {
      email = 'a';
    }
    class Opened {
      account = new Account();

      toJSON(): string {
        return JSON.stringify({ data: this.account });
      }
    }

    expect(send(new Opened(), build([Opened])).arrived.account).toEqual({ email: 'a' });
  });

  it('is warned of with a remedy that works for a class of the application', () => {
    class AccountId {
      toString(): string {
        return 'a';
      }
    }
    class Closed {
      account = new AccountId();

      toJSON(): object {
        return { data: this.account.toString() };
      }
    }

    expect([[], [Closed], [Closed, AccountId]].map((types) => send(new Closed(), build(types)).warnings[0])).toEqual([
      expect.stringContaining('list it in the option classes'),
      expect.stringContaining('list the classes of its fields in the option classes'),
      undefined,
    ]);
  });

  it('may be an array', () => {
    class Users extends Array {
      toJSON(): unknown[] {
        return this.map(({ id }) => id);
      }
    }

    expect(send(Users.of({ id: 7, hash: HASH })).json).toBe('[[7]]');
  });

  it('may be a plain object, or return itself', () => {
    class Self {
      id = 1;
      toJSON = () => this;
    }

    expect(send([{ hash: HASH, toJSON: () => ({}) }, new Self()]).json).toBe('[[{},{"id":1}]]');
  });

  it('may be one of several listed Mongoose models, which all have one name', () => {
    const { sample, read, reads } = LIBRARIES['Mongoose 8'];
    const { event, classes } = sample();

    expect(read(send(event, build([...sample().classes, ...classes])).arrived)).toEqual(reads);
  });

  it('gets one warning without useToJson, and none about its internals', () => {
    const { user } = LIBRARIES['Mongoose 8'].sample().event;
    const classes = build([], { useToJson: false });

    expect(send(user.constructor.hydrate({ email: 'a', pets: null }), classes).warnings).toEqual([
      expect.stringContaining('its toJSON is lost'),
    ]);
  });

  it('keeps the references of any graph', async () => {
    const node = fc.record({ isUser: fc.boolean(), links: fc.array(fc.nat(), { maxLength: 3 }) });
    const property = fc.property(
      fc.array(node, { maxLength: 6 }),
      fc.boolean(),
      fc.boolean(),
      (specs, isKnown, hasCodec) => {
        const price = new Money(1n);
        const nodes = specs.map(({ isUser }) => (isUser ? new User() : { data: undefined }));
        const links = specs.map((spec) => spec.links.map((link) => link % specs.length));
        nodes.forEach((each, index) => (each.data = [price, ...links[index].map((link) => nodes[link])]));
        const { arrived } = send(nodes, build(isKnown ? [User] : [], { codecs: hasCodec ? [money] : [] }));

        expect(arrived.map(({ data }) => data.slice(1).map((each) => arrived.indexOf(each)))).toEqual(links);
        for (const { data } of arrived) expect(JSON.stringify(data[0])).toBe('"1"');
      },
    );
    await fc.assert(property, { seed: 1, numRuns: 200 });
  });
});

describe('an entity with a circular reference', () => {
  function entities(toJSON: (entity: object) => unknown) {
    class Entity {
      @Exclude() hash = HASH;
      static conversions = 0;

      toJSON(): unknown {
        Entity.conversions += 1;
        return toJSON(this);
      }
    }
    class Item extends Entity {
      price = 5;
      order: unknown;
    }
    class Order extends Entity {
      id = 7;
      note = 'internal';
      @Transform(({ value }) => value.slice(-4)) card = '1234567890';
      items = [new Item(), new Item()].map((item) => Object.assign(item, { order: this }));
      @Exclude() audit = { order: this, hash: HASH };

      @Expose()
      get total(): number {
        return this.items.reduce((sum, { price }) => sum + price, 0);
      }
    }
    return { Entity, Item, Order };
  }

  it.each([
    ['instanceToPlain', (entity) => instanceToPlain(entity)],
    ['JSON.stringify', (entity) => JSON.parse(JSON.stringify({ ...entity, hash: undefined, audit: undefined }))],
    ['a loop over the fields', (entity) => ({ ...instanceToPlain({ ...entity, audit: undefined }), hash: undefined })],
  ])('is stored if its toJSON fails on it in %s', (_name, toJSON) => {
    const { json, arrived, warnings } = send(new (entities(toJSON).Order)());

    expect([arrived.id, arrived.items.map(({ price }) => price)]).toEqual([7, [5, 5]]);
    expect(arrived.items[1].order).toBe(arrived);
    expect(json).not.toContain(HASH);
    expect(warnings[0]).toMatch(/^args\[0\] has a circular reference .* @Exclude/);
  });

  it('has its other fields as toJSON makes them', () => {
    const { Order } = entities((entity) => ({ ...instanceToPlain(entity), note: undefined }));

    expect(send(new Order()).arrived).toEqual({ id: 7, card: '7890', total: 10, items: expect.any(Array) });
  });

  it.each([
    ['converts', ({ items, order }) => instanceToPlain({ items, order })],
    ['reads', (entity) => ({ count: instanceToPlain(entity).items.length })],
  ])('is stored as its fields if its toJSON %s a circular one by name', (_name, toJSON) => {
    const { Order } = entities(toJSON);
    const { json, arrived, warnings } = send(new Order());

    expect([arrived.note, arrived.items[0].order === arrived, json.includes(HASH)]).toEqual(['internal', true, false]);
    expect(warnings[0]).toContain('does not convert or hide any field');
  });

  it('overflows the stack only in its first emit if its class is listed', () => {
    const { Entity, Item, Order } = entities((entity) => instanceToPlain(entity));
    const classes = build([Order, Item]);
    const first = send(new Order(), classes);
    Entity.conversions = 0;

    expect([send(new Order(), classes).json, first.arrived instanceof Order]).toEqual([first.json, true]);
    expect(Entity.conversions).toBe(0);
  });

  it('overflows the stack once for each class in an emit', () => {
    const { Entity, Order } = entities((entity) => instanceToPlain(entity));
    send(new Order());

    // The order and the first item, and the stand-ins of all three.
    expect(Entity.conversions).toBe(5);
  });

  it('keeps what toJSON hides, although the toJSON of an earlier event has failed', () => {
    const { Order } = entities((entity) => (entity.note === 'short' ? { id: entity.id } : instanceToPlain(entity)));
    const classes = build();
    send(new Order(), classes);

    expect(send(Object.assign(new Order(), { note: 'short' }), classes).arrived).toEqual({ id: 7 });
  });

  it('leaves a known class that holds it with its JSON', () => {
    class Placed {
      order = new (entities((entity) => instanceToPlain(entity)).Order)();

      toJSON(): object {
        return { orderId: this.order.id };
      }
    }

    expect(send(new Placed(), build([Placed])).json).toBe('[{"orderId":7}]');
  });

  it('follows toJSON again if the cycle is one that toJSON leaves out', () => {
    const { Order } = entities((entity) => instanceToPlain(entity));
    const [classes, order] = [build(), new Order()];
    send(order, classes);
    for (const item of order.items) item.order = undefined;
    const { arrived, warnings } = send(order, classes);

    expect([arrived, warnings.join()]).toEqual([order.toJSON(), expect.not.stringContaining('circular')]);
  });

  it.each([
    [
      'Maximum call stack',
      {
        toJSON: function endless() {
          return [endless()];
        },
      },
    ],
    ['Unexpected end', new (entities(() => JSON.parse('')).Order)()],
  ])('is not blamed for the error "%s"', (message, value) => {
    expect(() => send(value)).toThrow(`args[0] cannot be read: ${message}`);
  });
});

describe('a field that class-transformer hides', () => {
  it('is left out, without a call of a getter or a transformation', () => {
    const calls: string[] = [];
    @Exclude()
    class Profile {
      @Expose({ name: 'mail' }) @Transform(({ obj }) => calls.push(obj.hash)) email = 'a';
      @Expose() @Type(() => Object, { discriminator: { property: 'kind', subTypes: [] } }) photo = 1;
      @Expose() age = 3;
      hash = HASH;

      @Expose()
      get label(): number {
        return calls.push('label');
      }
    }
    const { arrived, warnings } = send(new Profile());

    expect([arrived, calls]).toEqual([{ email: 'a', photo: 1, age: 3 }, []]);
    expect(warnings).toContainEqual(expect.stringContaining('args[0] arrives without the field hash'));
  });

  it('stays hidden if the instance arrives as its base class', () => {
    class Account {
      @Exclude() salt = 's';
      @Exclude({ toClassOnly: true }) role = 'admin';
    }
    class Admin extends Account {
      @Exclude() hash = HASH;
    }
    const { arrived } = send(new Admin(), build([Account]));

    expect([arrived.salt, instanceToPlain(arrived)]).toEqual(['s', { role: 'admin' }]);
  });
});

describe('a function', () => {
  it('is left out of an object, but rejected as an item', () => {
    expect(send({ id: 1, done: () => 1 })).toMatchObject({
      json: '[{"id":1}]',
      warnings: ['args[0].done is a function, and is left out; the handler cannot call done'],
    });
    expect(() => send([() => 1])).toThrow('args[0][0] is a function');
  });

  it.each([
    ['a socket', () => new Socket()],
    ['a request', () => new IncomingMessage(new Socket())],
    ['a wrapper of a request', () => ({ request: new IncomingMessage(new Socket()), toJSON: () => ({}) })],
  ])('is not left out of %s', (_name, create) => {
    expect(() => send({ live: create() })).toThrow('args[0].live is a transaction, a request');
  });
});

describe('a codec', () => {
  const withCodec = (changes = {}) => build([], { codecs: [{ ...money, ...changes }] });

  it('keeps its stored form, and serves a subclass', () => {
    const { json, arrived, warnings } = send(new (class Tip extends Money {})(5n), withCodec());

    expect([json, arrived.toJSON(), warnings]).toEqual(['[{"$class":"codec:money","value":["5"]}]', '5', []]);
  });

  it('reads the events of an earlier codec, and those from before the class had one', () => {
    const next = build([], { codecs: [{ ...money, name: 'cents' }, money, { ...money, name: 'user', type: User }] });

    expect(send(new Money(5n), withCodec(), next).arrived.toJSON()).toBe('5');
    expect(send(new Money(5n), next).json).toContain('codec:cents');
    expect(send(new User(1), build([User]), next).arrived).toStrictEqual(new User(1));
  });

  it.each([
    [{ encode: () => JSON.parse('') }, 'args[0] cannot be read: the codec money has failed: Unexpected end'],
    [{ encode: () => undefined }, 'whose encode must return data'],
    [{ encode: (each) => ({ each }) }, 'args[0].encoded.each is in its own encoded value'],
    [{ encode: () => new Money(1n) }, 'nested more than'],
    [{ encode: () => Promise.reject(new Error('late')) }, 'must be synchronous'],
    [{ decode: async () => 1 }, 'the codec money cannot decode its value: it returned a promise'],
  ])('fails clearly (%#)', (changes, message) => {
    expect(() => send(new Money(5n), withCodec(changes))).toThrow(message);
  });

  it('is named if the reader lacks it', () => {
    expect(() => send(new Money(5n), withCodec(), build([Money]))).toThrow('stored with the codec money');
  });

  it.each([
    [money, 'must be an array'],
    [[Money], 'must be an object'],
    [[{ ...money, name: '' }], 'codecs[0].name'],
    [[{ ...money, type: undefined }], 'circular import'],
    [[{ ...money, type: Object }], 'cannot be Object'],
    [[{ ...money, decode: undefined }], 'codecs[0].decode'],
    [[money, money], 'repeats "money"'],
  ])('is validated (%#)', (codecs, message) => {
    expect(() => assertCodecs(codecs, new OptionRules('MmmqModule.forRoot'))).toThrow(message);
  });
});

describe('a class that the next build renames', () => {
  const compiled = (name: string, field: string) =>
    runInNewContext(`(class ${name} { constructor() { this.${field} = 1; } })`);

  it.each([true, false])("is found if it is Prisma's Decimal (useToJson: %s)", (useToJson) => {
    const [Decimal] = LIBRARIES['Prisma'].sample().classes;
    const Earlier = Object.defineProperty(Decimal.clone(), 'name', { value: 'i' });
    const [before, after] = [[Earlier], [compiled('i', 'other'), Decimal]].map((types) => build(types, { useToJson }));
    const { json, arrived } = send(new Earlier('1.5'), before, after);

    expect([json, String(arrived.plus(1))]).toEqual([expect.stringContaining('"$class":"i"'), '2.5']);
    expect(String(send(new Decimal('1.5'), after, before).arrived.plus(1))).toBe('2.5');
  });

  it('is found by its members, and is never the class that has taken its name', () => {
    const [Paid, NextPaid, Other] = [compiled('a', 'paid'), compiled('b', 'paid'), compiled('a', 'refunded')];
    const { arrived, warnings } = send(new Paid(), build([Paid]), build([Other, NextPaid]));

    expect(arrived).toBeInstanceOf(NextPaid);
    expect(warnings).toEqual([expect.stringContaining('looks minified')]);
    expect(() => send(new Paid(), build([Paid]), build([Other]))).toThrow('the minified class a of another build');
  });
});
