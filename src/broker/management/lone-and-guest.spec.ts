import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { MemoryCluster } from '../../../test/support/memory-cluster.js';
import { MemoryEngine } from '../../../test/support/memory-engine.js';
import { ack, nack } from '../../../test/support/test-consumer.js';
import { until } from '../../../test/support/until.js';
import { SafeLogger } from '../../foundation/common/telemetry/index.js';
import { ErrorCode, GuestEngine, MmmqError } from '../../foundation/core/index.js';
import { NodeReports } from '../dispatcher/control/index.js';
import { NodeSchedules } from '../schedules/node-schedules.js';

const cluster = new MemoryCluster();
afterEach(() => void jest.restoreAllMocks());

const FULL = { stored: 0, failure: new MmmqError(ErrorCode.DISK_FULL, 'the disk is full') };
const nightly = (topic = 'tick') => ({ schedules: [{ name: 'nightly', cron: '0 3 * * *', topic }] });
const DELETES_ALL = { retention: { policies: [{ patterns: ['**'], maxBytes: 1 }], idGraceMs: 0 } };
const guestOn = (engine) => new GuestEngine(engine) as never;
const keysOf = (engine, prefix = '') => engine.control.entries(prefix).map(({ key }) => key);

describe('a broker that begins alone', () => {
  it('shows its dispatchers and schedules to the node that joins it', async () => {
    const engine = new MemoryEngine();
    await cluster.start(engine, { broker: nightly() });
    expect(keysOf(engine, 'report/')).toEqual([]);
    const second = await cluster.start(engine.peer(), { billing: null });
    await until(async () => (await second.get('dispatchers/billing')).nodes?.[0] === engine.id);
    expect((await second.get('schedules')).items).toMatchObject([{ name: 'nightly' }]);
  });

  it('hands a redrive to a later node, although it ran jobs before', async () => {
    const engine = new MemoryEngine();
    const worker = await cluster.start(engine, { billing: { maxResends: 0 } });
    cluster.respond = nack;
    await worker.publish();
    await until(() => engine.logs.get('order.a')?.positions.get('billing') === 1);
    await worker.close();
    cluster.respond = ack;
    const restarted = engine.restarted();
    const web = await cluster.start(restarted, { billing: null });
    const { body } = await web.call('POST dispatchers/billing/redrives', { all: true });
    await until(async () => /no live node/.test((await web.get(`jobs/${body.id}`)).problem));
    await cluster.start(restarted.peer());
    await until(async () => (await web.get(`jobs/${body.id}`)).state === 'done');
  });

  it('keeps a new topic for a stopped worker that has only run alone', async () => {
    const engine = new MemoryEngine();
    await (await cluster.start(engine)).close();
    const web = await cluster.start(engine.restarted(), { billing: null, broker: DELETES_ALL });
    await Promise.all([web.publish(3), web.publish(3, 'other')]);
    await web.call('POST retention/run');
    expect(web.engine.logs.get('other')?.firstOffset).toBeGreaterThan(0);
    expect(web.engine.logs.get('order.a')?.firstOffset).toBe(0);
  });

  it('replaces the stored schedules of its earlier run', async () => {
    const engine = new MemoryEngine();
    const stored = (on) => JSON.stringify(on.control.entries('schedule-node/'));
    const first = await cluster.start(engine, { broker: nightly('old') });
    await until(() => stored(engine).includes('old'));
    await first.close();
    const next = await cluster.start(engine.restarted(), { broker: nightly('new') });
    await until(() => stored(next.engine).includes('new') && !stored(next.engine).includes('old'));
    await next.close();
    const last = await cluster.start(next.engine.restarted());
    await until(() => stored(last.engine) === '[]');
  });
});

describe('a guest', () => {
  it('shows a stopped application, and writes nothing', async () => {
    const engine = new MemoryEngine();
    const app = await cluster.start(engine, { broker: nightly() });
    await until(() => keysOf(engine, 'schedule-node/').length === 1);
    await app.close();
    const stopped = engine.restarted();
    stopped.withTopic('order.a', [Buffer.from('{"topic":"order.a","content":1}')]);
    const appended: string[] = [];
    stopped.faults.append = (topic) => void appended.push(topic);
    const guest = await cluster.start(guestOn(stopped), { billing: { name: 'own' }, broker: DELETES_ALL });
    expect((await guest.get('dispatchers')).items).toMatchObject([{ name: 'billing', stopped: true, lag: 1 }]);
    expect((await guest.get('schedules')).items).toMatchObject([{ name: 'nightly' }]);
    expect((await guest.get('overview')).problems).toMatchObject([{ kind: 'absent', dispatcher: 'billing' }]);
    expect((await guest.get('topics/order.a')).retention ?? undefined).toBeUndefined();
    expect([appended, cluster.consumer.received]).toEqual([[], []]);
  });

  it("reports a schedule's problem before it has read the schedules in the background", async () => {
    const engine = new MemoryEngine();
    const schedules = [{ name: 'nightly', cron: '0 3 * * *', timezone: 'CST', topic: 'tick' }];
    await cluster.start(engine, { broker: { schedules } });
    await until(() => keysOf(engine, 'schedule-node/').length === 1);
    jest.spyOn(NodeSchedules.prototype, 'start').mockReturnValue();
    const guest = await cluster.start(guestOn(engine.peer()), { billing: null });
    expect((await guest.get('overview')).problems).toMatchObject([{ kind: 'schedule', schedule: 'nightly' }]);
  });

  it.each([
    ['an application without it', (engine) => engine, []],
    ['only another guest', guestOn, [{ severity: 'error', message: expect.stringMatching(/nightly.*Start the app/) }]],
  ])("judges a stopped node's late schedule while %s runs", async (_name, asNode, problems) => {
    const [first, second] = cluster.engines;
    const old = await cluster.start(first, { billing: null, broker: nightly() });
    await until(() => keysOf(first, 'schedule-node/').length === 1 && keysOf(first, 'schedule-progress/').length === 1);
    await old.close();
    await cluster.start(asNode(second), { billing: null });
    const guest = await cluster.start(guestOn(second.peer()), { billing: null });
    const inTwoDays = Date.now() + 2 * 86_400_000;
    jest.spyOn(Date, 'now').mockReturnValue(inTwoDays);
    expect((await guest.get('overview')).problems).toMatchObject(problems);
    expect((await guest.get('schedules')).items).toMatchObject([{ name: 'nightly' }]);
  });

  it('sees at its first request that a lone application is running, and adds nothing to it', async () => {
    const engine = new MemoryEngine();
    const app = await cluster.start(engine);
    const put = engine.control.put.bind(engine.control);
    const slowly = (...args) => new Promise((resolve) => setTimeout(resolve, 300)).then(() => put(...args));
    jest.spyOn(engine.control, 'put').mockImplementation(slowly);
    const broker = { ...nightly(), ...DELETES_ALL };
    const guest = await cluster.start(guestOn(engine.peer()), { billing: { name: 'own' }, broker });
    expect((await guest.get('dispatchers/billing')).stopped).toBeUndefined();
    await guest.publish();
    await until(() => cluster.consumer.received.length === 1 && keysOf(engine, 'report/').length === 2);
    expect((await app.get('dispatchers')).items).toMatchObject([{ name: 'billing' }]);
    expect((await app.get('schedules')).items).toEqual([]);
    expect((await app.get('topics/order.a')).retention ?? undefined).toBeUndefined();
  });

  it('does not report a failure of retention, which it never applies', async () => {
    const [first, second] = cluster.engines;
    const broker = { retention: { ...DELETES_ALL.retention, checkIntervalMs: 1000 } };
    await cluster.start(first, { broker });
    await cluster.start(guestOn(second), { billing: null, broker });
    const logged = jest.spyOn(SafeLogger.prototype, 'error');
    const refresh = jest.spyOn(second, 'refresh').mockRejectedValue(new MmmqError(ErrorCode.IO, 'no response'));
    await until(() => refresh.mock.calls.length >= 2);
    expect(logged.mock.calls).toEqual([]);
  });

  it('pauses a stopped dispatcher before its application starts', async () => {
    const [first, second] = cluster.engines;
    const app = await cluster.start(first);
    await until(() => keysOf(first, 'declared/').length === 1);
    await app.close();
    const guest = await cluster.start(guestOn(second), { billing: null });
    expect((await guest.call('POST dispatchers/billing/pause')).body).toMatchObject({ paused: true, stopped: true });
  });
});

describe('a shared log on a full disk', () => {
  it('is trimmed although the lock cannot be written', async () => {
    const node = await cluster.start(cluster.engines[0], { billing: null, broker: DELETES_ALL });
    await node.publish(3);
    node.engine.faults.append = () => FULL;
    expect((await node.call('POST retention/run')).body).toMatchObject({ topics: 1, failed: 0 });
  });

  it('gets only the first report and awaited ones from the reserve', async () => {
    const put = jest.spyOn(cluster.engines[0].control, 'put');
    const optional = () =>
      put.mock.calls.flatMap(([key, , options]) => (key.startsWith('report') ? options.isOptional : []));
    const node = await cluster.start(cluster.engines[0]);
    await until(() => optional().length === 1);
    let round = 1;
    node.app.get(NodeReports).add('round', () => round);
    await until(() => optional().length === 2);
    round = 2;
    node.app.get(NodeReports).hurry();
    await until(() => optional().length === 3);
    expect(optional()).toEqual([false, true, false]);
  });
});
