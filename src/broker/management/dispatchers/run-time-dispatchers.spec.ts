import { describe, expect, it } from '@jest/globals';
import { ControlFixture } from '../../../../test/support/dispatcher-control.js';
import { Gate } from '../../../../test/support/gate.js';
import { ack } from '../../../../test/support/test-consumer.js';
import { until } from '../../../../test/support/until.js';

const NONE = { dispatchers: [] };

describe('a run-time dispatcher', () => {
  const fixture = new ControlFixture();
  const request = (overrides: object = {}): object => ({ ...fixture.definition(), name: undefined, ...overrides });

  it('delivers old and new topics, and runs again after a restart', async () => {
    fixture.store('order.a', 1);
    let broker = await fixture.start(NONE);
    expect(await broker.service.put('billing', request())).toEqual({ isCreated: true });
    await broker.publish('order.b');
    await broker.settled();
    broker = await fixture.restart(NONE);
    await broker.publish('order.a');
    await broker.settled();
    expect(fixture.sent.toSorted()).toEqual(['order.a 0', 'order.a 1', 'order.b 0']);
    expect(await broker.service.all()).toMatchObject([{ name: 'billing', source: 'api', lag: 0 }]);
    expect(broker.logged).toContainEqual(expect.stringContaining('1 dispatcher: billing delivers order.**'));
  });

  it('keeps its checkpoints, counters and pause when it is changed, and ignores start', async () => {
    fixture.store('order.a', 1);
    fixture.store('news', 1);
    const broker = await fixture.start(NONE);
    const { service } = broker;
    await service.put('billing', request());
    await broker.settled();
    const first = broker.registry.get('billing');
    expect(await service.put('billing', (await service.get('billing')).settings)).toEqual({ isCreated: false });
    expect(broker.registry.get('billing') === first).toBe(true);

    await service.pause('billing');
    await service.put('billing', request({ host: `${fixture.consumer.url}/v2`, patterns: ['**'], start: 'end' }));
    expect(await service.get('billing')).toMatchObject({ paused: true, lag: 1, counters: { delivered: 1 } });
    await service.resume('billing');
    await broker.settled();
    expect(fixture.consumer.received.map(({ url, topic }) => `${url} ${topic}`)).toEqual([
      '/messages order.a',
      '/v2/messages news',
    ]);
  });

  it('is created once by concurrent requests', async () => {
    const { service } = await fixture.start(NONE);
    const outcomes = await Promise.allSettled(['a', 'a', 'A'].map((name) => service.put(name, request())));
    expect(outcomes).toMatchObject([
      { value: { isCreated: true } },
      { value: { isCreated: false } },
      { reason: { status: 409 } },
    ]);
  });

  it.each<[string, unknown, string | undefined]>([
    ['../x', {}, 'name'],
    ['dlq.x', {}, 'name'],
    ['a', { name: 'b' }, 'name'],
    ['a', { host: undefined }, 'host'],
    ['a', { host: 'http://user:hunter2@127.0.0.1' }, 'host'],
    ['a', { host: undefined, target: 'kafka:orders' }, 'target'],
    ['a', { patterns: [] }, 'patterns'],
    ['a', { patterns: ['ok', 'a..b'] }, 'patterns[1]'],
    ['a', { start: 'yesterday' }, 'start'],
    ['a', { timeoutMs: 0 }, 'timeoutMs'],
    ['a', { backoff: { initialMs: 9, maxMs: 8 } }, 'backoff.maxMs'],
    ['a', { batch: {} }, 'batch.maxMessages'],
    ['a', { source: 'settings' }, 'source'],
    ['a', null, undefined],
  ])('named %s with %j is rejected with 400 for the field %s', async (name, overrides, field) => {
    const { service } = await fixture.start(NONE);
    const body = overrides === null ? [] : request(overrides as object);
    const error = await service.put(name, body).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ status: 400, field });
    expect(String(error)).not.toMatch(/hunter2|dispatchers\[/);
    expect(fixture.engine.control.entries()).toEqual([]);
  });

  it('cannot take a name from code, or one that differs only in case from a known one', async () => {
    fixture.store('order.a', 1).positions.set('gone', 1);
    fixture.store('dlq.failed', 1);
    const { service } = await fixture.start();
    for (const name of ['billing', 'Billing', 'Gone', 'FAILED'])
      await expect(service.put(name, request())).rejects.toMatchObject({ status: 409, field: 'name' });
    for (const forget of [false, true])
      await expect(service.remove('billing', { forget })).rejects.toMatchObject({ status: 409 });
    expect(await service.put('failed', request())).toEqual({ isCreated: true });
  });

  it.each(['billing', 'Billing'])('is shadowed by %s from code, with a warning', async (name) => {
    await (await fixture.start(NONE)).service.put('billing', request());
    const broker = await fixture.restart({ dispatchers: [fixture.definition({ name })] });
    expect(await broker.service.all()).toMatchObject([{ name, source: 'code' }]);
    expect(broker.logged).toContainEqual(expect.stringContaining('added through the admin API, does not run'));
    const all = await (await fixture.restart(NONE)).service.all();
    expect(all.filter(({ stopped }) => !stopped)).toMatchObject([{ source: 'api' }]);
  });

  describe('that is removed', () => {
    it('commits its attempt in flight, keeps its checkpoints and continues there when added again', async () => {
      const gate = new Gate();
      fixture.respond = (message, response) => void gate.opened.then(() => ack(message, response));
      fixture.store('order.a', 1, 2);
      const broker = await fixture.start(NONE);
      await broker.service.put('billing', request());
      await until(() => fixture.sent.length === 1);
      const removing = broker.service.remove('billing', { forget: false });
      await until(() => fixture.engine.control.entries().length === 0);
      gate.open();
      await removing;
      expect(broker.registry.dispatchers).toEqual([]);
      expect(await broker.checkpoints('billing')).toEqual({ 'order.a': 1 });
      await expect(broker.service.remove('billing', { forget: false })).rejects.toMatchObject({ status: 404 });

      await broker.service.put('billing', request({ start: 'end' }));
      await broker.settled();
      expect(fixture.sent).toEqual(['order.a 0', 'order.a 1']);
    });

    it('with forget leaves nothing, so that its name is new again', async () => {
      fixture.store('order.a', 1);
      const broker = await fixture.start(NONE);
      await broker.service.put('billing', request({ start: 'end' }));
      await broker.service.pause('billing');
      await broker.service.remove('billing', { forget: true });
      expect([await fixture.engine.checkpoints(), fixture.engine.control.entries()]).toEqual([[], []]);
      await broker.service.put('billing', request());
      await broker.settled();
      expect(fixture.sent).toEqual(['order.a 0']);
    });

    it('does not block a start while its checkpoints cannot be deleted', async () => {
      fixture.store('order.a', 1);
      let broker = await fixture.start(NONE);
      await broker.service.put('billing', request());
      await broker.settled();
      // The process died after it recorded the request.
      const engine = fixture.engine.restarted();
      await engine.open();
      await engine.control.put('forget/billing', true);
      fixture.engine = engine.restarted();
      fixture.engine.faults.forget = () => Promise.reject(new Error('I/O error'));
      broker = await fixture.start(NONE);
      expect([broker.registry.dispatchers, await broker.checkpoints('billing')]).toEqual([[], { 'order.a': 1 }]);
      delete fixture.engine.faults.forget;
      await until(() => fixture.engine.control.entries().length === 0);
      expect(await fixture.engine.checkpoints()).toEqual([]);
    });

    it('can be forgotten later, like any name that is no longer defined', async () => {
      fixture.store('order.a', 1).positions.set('gone', 1).set('other', 1);
      const { service } = await fixture.start(NONE);
      await service.remove('gone', { forget: true });
      expect(await fixture.engine.checkpoints()).toMatchObject([{ dispatcher: 'other' }]);
      await expect(service.remove('gone', { forget: true })).rejects.toMatchObject({ status: 404 });
    });
  });

  it('is added, changed and forgotten on every node', async () => {
    fixture.store('order.a', 1);
    const peer = fixture.engine.peer();
    const [one, two] = [await fixture.start(NONE), await fixture.start(NONE, peer)];
    await one.service.put('billing', request({ start: 'end' }));
    await two.service.put('billing', request({ maxResends: 9 }));
    await until(() => one.registry.get('billing')?.maxResends === 9);
    await one.publish('order.a');
    await until(async () => (await two.service.get('billing')).lag === 0);
    await two.service.remove('billing', { forget: true });
    await until(() => one.registry.dispatchers.length === 0);
    expect([fixture.sent, await peer.checkpoints()]).toEqual([['order.a 1'], []]);
  });

  describe('and the allowed hosts', () => {
    it('is rejected with 403 if there are none', async () => {
      const { service } = await fixture.start({ ...NONE, allowedHosts: [] });
      await expect(service.put('billing', request())).rejects.toMatchObject({ status: 403, field: 'host' });
      expect(await service.all()).toEqual([]);
    });

    it('stays defined, sends nothing and says why once its host is no longer listed', async () => {
      await (await fixture.start(NONE)).service.put('billing', request());
      const broker = await fixture.restart({ ...NONE, allowedHosts: [] });
      await broker.publish('order.a');
      await broker.settled();
      const why = expect.stringContaining('not in mmmq.admin.allowed-hosts');
      expect(await broker.service.all()).toMatchObject([{ lag: 1, blocked: why, lastProblem: { reason: why } }]);
      expect(broker.logged).toContainEqual(expect.stringContaining('dispatcher billing sends nothing'));
      expect(fixture.sent).toEqual([]);
    });

    it('connects only to a listed address of its name', async () => {
      // The consumer listens on 127.0.0.1, which is first listed and then not.
      let addresses = ['127.0.0.2'];
      const lookUp = async () => addresses.map((address) => ({ address, family: 4 }));
      let broker = await fixture.start({ ...NONE, allowedHosts: ['127.0.0.2/32'], lookUp });
      await broker.service.put('billing', request({ host: `http://billing.test:${fixture.consumer.port}` }));
      addresses = ['127.0.0.1'];
      await broker.publish('order.a');
      await broker.settled();
      expect((await broker.service.get('billing')).lastProblem?.reason).toContain('no address of the host is in');
      expect(fixture.sent).toEqual([]);

      addresses = ['127.0.0.2', '127.0.0.1'];
      broker = await fixture.restart({ ...NONE, allowedHosts: ['127.0.0.1/32'], lookUp });
      expect(fixture.consumer.received).toMatchObject([{ headers: { host: `billing.test:${fixture.consumer.port}` } }]);
    });
  });
});
