import { AsyncLocalStorage } from 'node:async_hooks';
import { afterEach, describe, expect, it } from '@jest/globals';
import { Inject, Injectable, Scope } from '@nestjs/common';
import { type ContextId, ContextIdFactory, REQUEST } from '@nestjs/core';
import { CqrsModule, EventBus } from '@nestjs/cqrs';
import { EventEmitter2, EventEmitterModule } from '@nestjs/event-emitter';
import { Test, type TestingModule } from '@nestjs/testing';
import { untilTrue } from '../../../../test/support/until.js';
import { DelayService } from '../../../broker/delay/index.js';
import { DispatcherRegistry } from '../../../broker/dispatcher/index.js';
import { RetentionService, TasksService } from '../../../broker/management/index.js';
import {
  currentHandler,
  DurableEventsHandler,
  DurableOnEvent,
  MessageListener,
  MmmqModule,
  type MmmqOptions,
  Producer,
  TopicQueueService,
} from '../../../index.js';
import { advanceClock, TestingClock, untilDelivered, withMemoryStorage } from '../../testing/index.js';

const LIMIT = { timeoutMs: 30_000 };
const SHOP = { handlers: { publish: { shop: ['order.*'] } } };
const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-8[0-9a-f]{3}-[0-9a-f]{12}$/;

class Order {
  constructor(readonly id: unknown) {}
}

let app: TestingModule | undefined;
let emitter: EventEmitter2;
let calls: unknown[];
let logged: string[];
let failures: object[];

afterEach(async () => {
  await app?.close();
  app = undefined;
});

async function start(providers, options: MmmqOptions = {}, emitterOptions: object = { wildcard: true }) {
  [calls, logged, failures] = [[], [], []];
  const onError = ({ message }, failure) => failures.push({ message, ...failure });
  const imports = [
    EventEmitterModule.forRoot(emitterOptions),
    CqrsModule.forRoot(),
    MmmqModule.forRoot({ onError, ...options }),
  ];
  const time = { clock: new TestingClock(), backoffOnClock: true };
  const record = (message: string) => logged.push(message);
  const compiled = await withMemoryStorage(Test.createTestingModule({ imports, providers }), time)
    .setLogger({ log: () => undefined, warn: record, error: record })
    .compile();
  app = await compiled.init();
  emitter = app.get(EventEmitter2);
}

/** A provider with a decorator for each event. By default it records its first argument. */
function handler(events, options, method: (event) => unknown = (event) => calls.push(event)) {
  class Handler {
    handle(event) {
      return method(event);
    }
  }
  const descriptor = Object.getOwnPropertyDescriptor(Handler.prototype, 'handle');
  for (const event of [events].flat())
    DurableOnEvent(event, { name: 'mailer', ...options })(Handler.prototype, 'handle', descriptor);
  return Handler;
}

/** The calls that happen within that time. */
async function after(ms = 0): Promise<unknown[]> {
  await advanceClock(app, ms, LIMIT);
  return calls.splice(0);
}

const countIn = (topic: string) => app.get(TopicQueueService).topicQueue(topic)?.count ?? 0;
const dispatcher = (name: string) => app.get(DispatcherRegistry).dispatchers.find((each) => each.name === name);
const fail = () => {
  calls.push(currentHandler().attempt);
  throw new Error('declined');
};

describe('a source', () => {
  it('stores an emit once, and each handler gets its own events once, under its own id', async () => {
    const record = () => calls.push({ ...currentHandler() });
    const publish = { shop: ['order.*', 'order.created', '*.created', 'order.*'] };
    await start(
      [
        handler(['order.created', 'user.left'], { from: 'shop' }, record),
        handler('order.*', { name: 'ledger', from: 'shop' }, record),
      ],
      { handlers: { publish } },
    );
    for (const event of ['order.created', 'order.paid', 'user.left', 'unheard']) emitter.emit(event);

    const runs = (await after()) as { name: string; event: string; id: string }[];
    expect(runs.map(({ name, event }) => `${name} ${event}`).sort()).toEqual([
      'ledger order.created',
      'ledger order.paid',
      'mailer order.created',
      'mailer user.left',
    ]);
    expect(new Set(runs.map(({ id }) => id)).size).toBe(4);
    expect(runs.find(({ name }) => name === 'ledger').id).toMatch(UUID);
    expect(countIn('emitted.shop')).toBe(2);
    expect(logged).toEqual([expect.stringContaining('user.left is not in handlers.publish.shop')]);
  });

  it.each(['**', 'order.**', '**.created', '*.*'])('stores an emit once for the pattern %s', async (pattern) => {
    await start([], { handlers: { publish: { shop: [pattern] } } });
    await emitter.emitAsync('order.created');
    await emitter.emitAsync(['order', 'created']);
    await after();
    expect(
      app
        .get(TopicQueueService)
        .topicQueues()
        .map(({ topic, count }) => [topic, count]),
    ).toEqual([['emitted.shop', 2]]);
    expect(logged).toEqual([expect.stringContaining("they wait for the first durable handler with from: 'shop'")]);
  });

  it('adds no listener for an event that it does not list', async () => {
    await start([], SHOP);
    expect(emitter.emit('user.left')).toBe(false);
    expect(await emitter.emitAsync('user.left')).toEqual([]);
  });

  it('gives an instance its class only if the handler knows it, and follows toJSON and codecs', async () => {
    class Line {
      count = 2;
    }
    class Price {
      toJSON = undefined;
    }
    class Account {
      secret = 'hidden';
      toJSON() {
        return { name: 'ada' };
      }
    }
    const codecs = [{ name: 'price', type: Price, encode: () => 1, decode: () => new Price() }];
    await start([handler('order.created', { from: 'shop', classes: [Order, Account] })], {
      ...SHOP,
      codecs,
      defaults: '0.7',
    });
    emitter.emit('order.created', new Order([new Line(), new Account(), new Price(), new Date(5)]));

    expect(await after()).toStrictEqual([new Order([{ count: 2 }, { name: 'ada' }, new Price(), new Date(5)])]);
    const [copy] = await app.get(TopicQueueService).topicQueue('handler.mailer').read(0, { maxCount: 1, maxBytes: 1 });
    // An earlier release, which reads classes strictly, can run the copy.
    expect(String(copy.payload).match(/(?<="\$class":")[^"]+/g)).toEqual(['Order', 'codec:price']);
    expect(logged).toEqual([expect.stringMatching(/instance of Account.*option codecs of MmmqModule\. This warning/)]);
  });

  it('makes a dead letter of an event whose key throws, continues, and can redrive it', async () => {
    let isFixed = false;
    const key = (event) => (isFixed ? 'any' : event.user.id);
    await start([handler('order.created', { from: 'shop', key }, ({ id }) => calls.push(id))], SHOP);
    for (const id of [1, 2, 3]) emitter.emit('order.created', { id, user: id === 2 ? undefined : { id: 'ada' } });

    expect(await after()).toEqual([1, 3]);
    const message = expect.stringContaining('the option key has failed');
    expect(failures).toMatchObject([{ message, dispatcher: 'mailer.from.shop', offset: 1, isLastAttempt: true }]);
    isFixed = true;
    await app.get(TasksService).redrive('mailer.from.shop', { all: true });
    await untilTrue(() => calls.length > 0);
    expect(await after()).toEqual([2]);
  });

  it('gives a request-scoped handler the event as its request', async () => {
    @Injectable({ scope: Scope.REQUEST })
    class Scoped {
      constructor(@Inject(REQUEST) private readonly request) {}

      @DurableOnEvent('order.created', { name: 'once', from: 'shop', delayMs: 5 })
      @DurableOnEvent('order.created', { name: 'everywhere', from: 'shop', broadcast: true })
      handle() {
        calls.push([currentHandler().name, this.request]);
      }
    }
    await start([Scoped], SHOP);
    emitter.emit('order.created', { id: 1 });
    expect(await after()).toEqual([['everywhere', { id: 1 }]]);
    expect(await after(5)).toEqual([['once', { id: 1 }]]);
  });

  it("fails a handler whose tenant was known only at the emit, and gives it no other tenant's providers", async () => {
    const tenant = new AsyncLocalStorage<ContextId>();
    const nobody = ContextIdFactory.create();
    @Injectable({ scope: Scope.REQUEST, durable: true })
    class Scoped {
      @DurableOnEvent('order.created', { name: 'mailer', from: 'shop', maxAttempts: 1 })
      handle() {
        calls.push('called');
      }
    }
    ContextIdFactory.apply({
      attach(contextId) {
        const shared = tenant.getStore() ?? nobody;
        return ({ isTreeDurable }) => (isTreeDurable ? shared : contextId);
      },
    });
    try {
      await start([Scoped], SHOP);
      tenant.run(ContextIdFactory.create(), () => emitter.emit('order.created', { id: 1 }));
      expect(await after()).toEqual([]);
    } finally {
      ContextIdFactory.apply(undefined);
    }
    expect(failures).toMatchObject([{ message: expect.stringContaining('found a tenant at the emit') }]);
  });

  it.each([
    [undefined, 'mailer'],
    [() => 1, 'mailer.from.shop'],
  ])('makes a dead letter of an event whose codec the worker lacks, with the key %p', async (key, name) => {
    await start([handler('order.created', { from: 'shop', key })], SHOP);
    const args = [{ $class: 'codec:price', value: 1 }];
    await app.get(Producer).produce('emitted.shop', { event: 'order.created', args, from: 'shop' });
    emitter.emit('order.created', 'later');

    expect(await after()).toEqual(['later']);
    expect(failures).toMatchObject([{ dispatcher: name, message: expect.stringContaining('the codec price') }]);
  });

  it('keeps unread events for seven days, unless another policy matches', async () => {
    const retention = { policies: [{ patterns: ['emitted.crm'], maxAgeMs: 5000 }] };
    await start([handler('user.left', { from: 'crm' })], { ...SHOP, events: { retention } });
    const week = { maxAgeMs: 604_800_000, delivered: true, undelivered: 'delete' };
    expect(app.get(RetentionService).policyOf('emitted.shop')).toMatchObject(week);
    expect(app.get(RetentionService).policyOf('emitted.crm')).toMatchObject({ maxAgeMs: 5000 });
  });
});

describe('broadcast', () => {
  it.each([{}, { from: 'shop' }])('is one later call, which is not retried, with %j', async (options) => {
    await start([handler('order.created', { broadcast: true, ...options }, fail)], { ...SHOP, defaults: '0.7' });
    emitter.emit('order.created');
    emitter.emit('order.paid');
    expect(calls).toEqual([]);

    expect(await after(3_600_000)).toEqual([1]);
    expect(failures).toMatchObject([{ message: 'declined', listener: 'Handler.handle', isLastAttempt: true }]);
    expect(app.get(DispatcherRegistry).dispatchers).toEqual([]);
  });
});

describe('delayMs', () => {
  it.each([{}, { from: 'shop' }])('calls the method in order, in the context of the emit, with %j', async (options) => {
    const tenant = new AsyncLocalStorage<{ id: string }>();
    const context = { capture: () => tenant.getStore(), restore: (value, work) => tenant.run(value, work) };
    const record = (id) => calls.push([id, tenant.getStore().id, currentHandler().attempt]);
    await start([handler('order.created', { delayMs: 1000, key: () => 1, ...options }, record)], { ...SHOP, context });
    for (const id of [1, 2]) tenant.run({ id: `tenant ${id}` }, () => emitter.emit('order.created', id));

    expect(await after()).toEqual([]);
    expect(await after(999)).toEqual([]);
    expect(await after(1)).toEqual([
      [1, 'tenant 1', 1],
      [2, 'tenant 2', 1],
    ]);
  });

  it('does not wait again for a retry', async () => {
    await start([handler('left', { delayMs: 60_000, maxAttempts: 2, backoff: { initialMs: 10 } }, fail)]);
    emitter.emit('left');
    await after();
    expect(await after(60_010)).toEqual([1, 2]);
  });

  it('uses no attempt while the store takes no further delayed message', async () => {
    await start([handler('left', { delayMs: 600_000, maxAttempts: 1 })], { events: { delay: { maxPending: 1 } } });
    for (const id of [1, 2]) emitter.emit('left', id);
    await after();
    expect(await after(600_000)).toHaveLength(1);
    expect(await after(120_000)).toHaveLength(1);
    expect(failures).toEqual([]);
    expect(logged.join()).toContain('1 messages are pending');
  });

  it.each([{ delayMs: 1 }, { debounceMs: 1, key: () => 1 }])(
    "does not wait for the handler's backoff after the store has refused the copy, with %j",
    async (wait) => {
      const backoff = { initialMs: 86_400_000, maxMs: 86_400_000 };
      await start([handler('left', { ...wait, backoff })], { events: { delay: { maxPending: 1 } } });
      await app.get(Producer).produce('other', {}, { delayMs: 3_600_000 });
      emitter.emit('left', 1);
      await after();
      expect(await after(3_599_000)).toEqual([]);
      expect(await after(70_000)).toEqual([1]);
    },
  );
});

describe('debounceMs', () => {
  const debounced = (options = {}) => handler('trade', { key: ({ user }) => user, debounceMs: 1000, ...options });
  const trade = (user, id) => emitter.emit('trade', { user, id });

  it("calls the method with each key's last event, once the key is quiet", async () => {
    await start([debounced({ maxAttempts: 1 })]);
    trade('ada', 1);
    trade('bob', 2);
    await after();
    expect(await after(600)).toEqual([]);
    trade('ada', 3);
    await after();

    expect(await after(400)).toEqual([{ user: 'bob', id: 2 }]);
    expect(await after(599)).toEqual([]);
    expect(await after(1)).toEqual([{ user: 'ada', id: 3 }]);
    expect(await after(60_000)).toEqual([]);
  });

  it('merges no events without a key', async () => {
    await start([debounced()]);
    for (const id of [1, 2]) trade(undefined, id);
    expect(await after()).toEqual([]);
    expect(await after(1000)).toHaveLength(2);
  });

  it.each([
    [undefined, [19, 39]],
    [2000, [3, 7, 11, 15, 19, 23, 27, 31, 35, 39]],
  ])('calls it in a steady stream with maxWaitMs %s', async (maxWaitMs, expected) => {
    await start([debounced({ maxWaitMs })]);
    const handled = [];
    for (let id = 0; id < 40; id += 1) {
      trade('ada', id);
      handled.push(...(await after()), ...(await after(500)));
    }
    expect(handled.map(({ id }) => id)).toEqual(expected);
  });

  it('delays few events of a burst', async () => {
    await start([debounced()]);
    const delays = app.get(DelayService);
    const hold = delays.hold.bind(delays);
    let held = 0;
    delays.hold = (message) => ((held += 1), hold(message));
    for (let id = 0; id < 3000; id += 1) trade(`user ${id % 3}`, id);
    await after();

    expect((await after(1000)).map(({ id }) => id).sort()).toEqual([2997, 2998, 2999]);
    expect(held).toBeLessThan(100);
  });
});

describe('@DurableEventsHandler', () => {
  it('takes a broadcast, waits and limits', async () => {
    const providers = [{ broadcast: true }, { delayMs: 10, timeoutMs: 77 }, { debounceMs: 20, key: () => 1 }].map(
      (options, index) => {
        @DurableEventsHandler(Order, { name: `handler${index}`, ...options })
        class Handler {
          handle(order) {
            calls.push([index, order]);
          }
        }
        return Handler;
      },
    );
    await start(providers);
    await app.get(EventBus).publishAll([new Order(1), new Order(2)]);

    expect(await after()).toStrictEqual([1, 2].map((id) => [0, new Order(id)]));
    expect(await after(10)).toStrictEqual([1, 2].map((id) => [1, new Order(id)]));
    expect(await after(10)).toStrictEqual([[2, new Order(2)]]);
    expect(dispatcher('handler1').timeoutMs).toBe(77);
  });
});

describe('limits', () => {
  it('come from events.listeners, then the decorator, then events.delivery', async () => {
    const delivery = { timeoutMs: 1, concurrency: 1, backoff: { initialMs: 1 } };
    const events = { delivery, listeners: { mailer: { timeoutMs: 3 } } };
    await start([handler('left', { timeoutMs: 2, concurrency: 2 })], { events });
    expect(dispatcher('mailer')).toMatchObject({ timeoutMs: 3, concurrency: 2, backoff: { initialMs: 1 } });
  });

  it.each([
    [{ maxAttempts: 9 }, {}, 9],
    [{ maxAttempts: 1 }, { defaults: '0.7' }, 1],
    [{ maxAttempts: 6 }, { events: { delivery: { maxResends: 0, maxAttempts: 1 } } }, 6],
    [{ maxAttempts: 2 }, { events: { listeners: { mailer: { maxAttempts: 7 } } } }, 7],
    [{ maxAttempts: 2 }, { events: { listeners: { mailer: { maxResends: 5 } } } }, 6],
    [{ maxAttempts: 5 }, { events: { listeners: { mailer: { maxResends: 1 } } } }, 2],
  ])('%j with %j gives %i attempts', async (own, options, attempts) => {
    await start([handler('left', own, fail)], options as MmmqOptions);
    emitter.emit('left');
    await untilDelivered(app, LIMIT);
    expect(calls).toHaveLength(attempts);
  });

  it('let a concurrency exceed the default of the shared slots', async () => {
    const ends = [];
    await start([handler('left', { concurrency: 50 }, () => new Promise((resolve) => ends.push(resolve)))]);
    for (let id = 0; id < 50; id += 1) emitter.emit('left');
    await untilTrue(() => ends.length === 50).finally(() => ends.forEach((end) => end()));
    expect(ends).toHaveLength(50);
  });
});

describe('startup warns', () => {
  it.each([
    [['order.created', 'order.paid'], {}, true],
    [['order.created', 'paid'], { wildcard: true }, true],
    [['ORDER_CREATED', 'orderPaid'], {}, true],
    [[Symbol('created'), Symbol('paid')], { wildcard: true }, true],
    [['order', 'created'], {}, false],
    [['order', 'line-added'], { wildcard: true }, false],
    [['order.v2', '*'], { wildcard: true, delimiter: ':' }, false],
  ])('of the list %p with %j: %s, and the list stays one name', async (list, emitterOptions, warns) => {
    await start([handler([list], {})], {}, emitterOptions);
    emitter.emit(list, 'as one name');
    expect(await after()).toEqual(['as one name']);
    expect(logged).toEqual(warns ? [expect.stringMatching(/mailer handles \[.*stack one @DurableOnEvent/)] : []);
  });

  it.each([
    ['user.left', 'shop', ['the event user.left is not in handlers.publish.shop of any running process']],
    ['order.paid', 'shops', ['the event order.paid comes from shops, but the running processes publish only shop']],
    ['*.paid', 'shop', []],
    ['user.left', 'crm', []],
  ])('of %s from %s: %j', async (event, from, warnings) => {
    await start([handler(event, { from })], SHOP);
    expect(logged).toEqual(warnings.map((text) => expect.stringContaining(text)));
  });
});

describe('invalid options', () => {
  const key = () => 1;

  it.each([
    [{ broadcast: true, key }, 'key of @DurableOnEvent: does not apply to a broadcast'],
    [{ broadcast: true, delayMs: 1 }, 'delayMs of @DurableOnEvent: does not apply to a broadcast'],
    [{ broadcast: true, timeoutMs: 1 }, 'timeoutMs of @DurableOnEvent: does not apply to a broadcast'],
    [{ broadcast: 'yes' }, 'must be true or false'],
    [{ debounceMs: 1 }, 'needs the option key'],
    [{ debounceMs: 1, delayMs: 1, key }, 'cannot be combined with debounceMs'],
    [{ debounceMs: 2, maxWaitMs: 1, key }, 'needs a debounceMs that is not larger'],
    [{ maxWaitMs: 1 }, 'needs a debounceMs that is not larger'],
    [{ delayMs: Number.NaN }, 'delayMs'],
    [{ maxAttempts: 1002 }, 'maxAttempts'],
    [{ concurrency: 0 }, /^- concurrency = 0: .*\(@DurableOnEvent with the name mailer\)$/m],
    [{ backoff: { max: 1 } }, 'backoff'],
    [{ from: 'the shop' }, 'from'],
    [{ from: 's'.repeat(95) }, /forms the name mailer.from.s+; a dispatcher name must have at most/],
  ])('%j fails at load time', (options, problem) => {
    expect(() => handler('left', options)).toThrow(problem);
  });

  it('an inherited member named from is no option', () => {
    const options = Object.assign(Object.create({ from: () => undefined }), { name: 'a' });
    expect(() => DurableEventsHandler(Order, options)).not.toThrow();
  });

  it('from fails for a symbol and for cqrs', () => {
    expect(() => handler(Symbol('left'), { from: 'shop' })).toThrow('needs a string as the event');
    expect(() => DurableEventsHandler(Order, { name: 'a', from: 'shop' } as never)).toThrow('only to @DurableOnEvent');
  });

  it.each([[['order.*']], [{ shop: 'order.*' }], [{ shop: [undefined] }], [{ 'the shop': [] }]])(
    'publish: %j fails',
    (publish) => {
      expect(() => MmmqModule.forRoot({ handlers: { publish } } as never)).toThrow('handlers.publish');
    },
  );

  class Stacked {
    @DurableOnEvent('a', { name: 'mailer', delayMs: 1 })
    @DurableOnEvent('b', { name: 'mailer' })
    handle() {}
  }
  class Namesake {
    @MessageListener('a', { name: 'mailer.from.shop' })
    handle() {}
  }

  it.each([
    ['the decorators of Stacked.handle have one name, but differ in delayMs', [Stacked], {}],
    ["handlers.publish.shop has 'order.*', but the emitter has no wildcards", [], SHOP],
    ['events.delay.maxMs is 5', [handler('a', { delayMs: 6 })], { events: { delay: { maxMs: 5 } } }],
    [
      'remove events.listeners.mailer.batch',
      [handler('a', { delayMs: 6 })],
      { events: { listeners: { mailer: { batch: { maxMessages: 2 } } } } },
    ],
    ['Namesake.handle has the name mailer.from.shop', [Namesake, handler('a', { from: 'shop' })], {}],
  ])('startup fails: %s', async (problem, providers, options) => {
    await expect(start(providers, options, {})).rejects.toThrow(problem);
  });
});
