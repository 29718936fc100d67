import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { MemoryCluster, type MemoryNode, type NodeOptions } from '../../../test/support/memory-cluster.js';
import type { MemoryEngine } from '../../../test/support/memory-engine.js';
import { ack, nack, status } from '../../../test/support/test-consumer.js';
import { until } from '../../../test/support/until.js';
import { SafeLogger } from '../../foundation/common/telemetry/index.js';
import { DispatcherRecords, NodeReports } from '../dispatcher/control/index.js';

const HOUR = 3_600_000;
const cluster = new MemoryCluster();
afterEach(() => void jest.restoreAllMocks());

/** The web application starts first, so it gets every role. Only the worker has the dispatcher `billing`. */
async function webAndWorker(worker: NodeOptions = {}, web: NodeOptions = {}): Promise<[MemoryNode, MemoryNode]> {
  const first = await cluster.start(cluster.engines[0], { billing: null, ...web });
  const second = await cluster.start(cluster.engines[1], worker);
  await until(() => first.engine.control.entries('report/').length === 2);
  return [first, second];
}

/** Like `until`, without the waits between the nodes' reports. */
function reported(nodes: readonly MemoryNode[], condition: () => boolean | Promise<boolean>): Promise<void> {
  return until(() => {
    for (const { app } of nodes) app.get(NodeReports).hurry();
    return condition();
  });
}

async function withLetters(): Promise<[MemoryNode, MemoryNode]> {
  const nodes = await webAndWorker({ billing: { maxResends: 0 } });
  cluster.respond = nack;
  await nodes[0].publish(3);
  await until(() => cluster.engines[0].logs.get('order.a')?.positions.get('billing') === 3);
  cluster.respond = ack;
  return nodes;
}

async function run(node: MemoryNode, route: string, request: object): Promise<unknown> {
  const { body } = await node.call(`POST dispatchers/billing/${route}`, request);
  await until(async () => (await node.get(`jobs/${body.id}`)).state !== 'running');
  return node.get(`jobs/${body.id}`);
}

function retained(patterns: string[], policy: object): NodeOptions {
  return { broker: { retention: { policies: [{ patterns, ...policy }], idGraceMs: 0, checkIntervalMs: HOUR } } };
}

function store(topic: string, ...agesMs: number[]) {
  const payloads = agesMs.map((ageMs) => JSON.stringify({ topic, content: 1, timestamp: Date.now() - ageMs }));
  return cluster.engines[0].withTopic(topic, payloads.map(Buffer.from));
}

/** A live node with the report of the previous version. */
async function olderNode(engine: MemoryEngine, patterns: [string, string][], role?: string): Promise<void> {
  await engine.open();
  if (role !== undefined) await engine.lead(role, () => undefined);
  await engine.control.put(`report/${engine.id}`, { dispatchers: [], patterns, delayProblems: [] });
}

describe('a node without the dispatcher', () => {
  it('shows its definition before any topic exists, without its credentials', async () => {
    const [web] = await webAndWorker({ billing: { timeoutMs: 1234, headers: { authorization: 'open sesame' } } });
    expect((await web.get('dispatchers')).items).toMatchObject([
      { name: 'billing', source: 'code', nodes: ['node-2'], settings: { timeoutMs: 1234, patterns: ['order.**'] } },
    ]);
    expect(JSON.stringify(web.engine.control.entries())).not.toContain('sesame');
    expect((await web.call('GET dispatchers/billing/dead-letters')).status).toBe(200);
  });

  it('shows its lag, stuck message and counters, also in the metrics, and retries and skips', async () => {
    const [web, worker] = await webAndWorker();
    cluster.respond = (message, response) => (message.offset === 1 ? status(500) : ack)(message, response);
    await web.publish(3);
    await reported([worker], async () => (await web.get('dispatchers/billing')).stuckTopics === 1);
    expect(await web.get('overview')).toMatchObject({ lag: 2, delivered: 1, problems: [{ kind: 'stuck' }] });
    expect((await web.get('topics/order.a')).positions).toEqual([
      { dispatcher: 'billing', nextOffset: 1, isDefined: true },
    ]);
    expect((await (await fetch(`${web.url}/metrics`)).text()).split('\n')).toEqual(
      expect.arrayContaining([
        'mmmq_lag_messages{dispatcher="billing"} 2',
        'mmmq_stuck_topics{dispatcher="billing"} 1',
        'mmmq_cluster_deliveries_total{node_id="node-2",dispatcher="billing",outcome="delivered"} 1',
      ]),
    );
    await web.call('POST dispatchers/billing/retry');
    await until(() => cluster.consumer.received.length === 3);
    expect((await web.call('POST dispatchers/billing/skip', { topic: 'order.a', offset: 1 })).status).toBe(200);
    await until(() => cluster.consumer.received.length === 4);
    expect(cluster.consumer.offsets).toEqual([0, 1, 1, 2]);
  });

  it('reports its backlog while the workers are down, until it is forgotten', async () => {
    const [web, worker] = await webAndWorker();
    await web.publish();
    await until(() => web.engine.logs.get('order.a')?.positions.get('billing') === 1);
    await worker.close();
    expect(await web.get('overview')).toMatchObject({ lag: 0, problems: [] });

    await web.publish(2);
    store('order.b', HOUR);
    store('other.a', 2 * HOUR);
    const scrape = async (): Promise<string> => (await fetch(`${web.url}/metrics`)).text();
    const overview = await web.get('overview');
    const message = 'billing runs on no live node, with 3 messages waiting';
    const advice = expect.stringMatching(/^Start its application.*remove billing --forget/);
    const problem = { kind: 'absent', severity: 'error', dispatcher: 'billing', topic: 'order.a', message, advice };
    expect(overview).toMatchObject({ lag: 3, problems: [problem] });
    expect(Math.floor(overview.oldestAgeMs / HOUR)).toBe(1);
    expect(await scrape()).toContain('\nmmmq_lag_messages{dispatcher="billing"} 3\n');
    expect(Number(/^mmmq_lag_seconds\{dispatcher="billing"\} (.+)$/m.exec(await scrape())?.[1])).toBeGreaterThan(3599);

    await new DispatcherRecords(web.engine.control).setPaused('billing', true);
    expect((await web.get('overview')).problems).toMatchObject([{ kind: 'absent', severity: 'warning' }]);

    await web.call('DELETE dispatchers/billing?forget=true');
    expect(await web.get('overview')).toMatchObject({ lag: 0, problems: [] });
    expect(await scrape()).not.toContain('mmmq_lag_messages{');
  });

  it('pauses, seeks and resumes it', async () => {
    const [web] = await webAndWorker();
    await web.publish(2);
    await until(() => cluster.consumer.received.length === 2);
    expect((await web.call('POST dispatchers/billing/pause')).body).toMatchObject({ paused: true });
    expect((await web.call('POST dispatchers/billing/seek', { to: 'first' })).body).toMatchObject({ lag: 2 });
    await web.call('POST dispatchers/billing/resume');
    await until(() => cluster.consumer.received.length === 4);
    expect(cluster.consumer.offsets).toEqual([0, 1, 0, 1]);
  });

  it('does not forget, remove or replace it while it is alive', async () => {
    const [web, worker] = await webAndWorker();
    await web.publish();
    await until(() => web.engine.logs.get('order.a')?.positions.get('billing') === 1);
    const forget = 'DELETE dispatchers/billing?forget=true';
    const definition = { host: cluster.consumer.url, patterns: ['**'] };
    for (const route of [forget, 'DELETE dispatchers/billing', 'PUT dispatchers/billing', 'PUT dispatchers/Billing'])
      expect([route, (await web.call(route, definition)).status]).toEqual([route, 409]);
    expect((await web.call('DELETE topics/order.a/checkpoints/billing')).status).toBe(409);
    worker.app.get(NodeReports).stop();
    await web.engine.control.put('report/node-2', undefined);
    expect((await web.call(forget)).status).toBe(409);
    await worker.close();
    expect((await web.call(forget)).status).toBe(204);
    expect((await web.get('topics/order.a')).positions).toEqual([]);
  });
});

describe('a task of a dispatcher that the holder of the role lacks', () => {
  it('runs on the worker', async () => {
    const [web] = await withLetters();
    expect(await run(web, 'redrives', { offsets: [0, 1] })).toMatchObject({ state: 'done', delivered: 2 });
    expect(await run(web, 'discards', { all: true, reason: 'x' })).toMatchObject({ state: 'done', delivered: 1 });
    expect(await run(web, 'replays', { topic: 'order.a', from: 2 })).toMatchObject({ state: 'done', delivered: 1 });
    expect(cluster.consumer.offsets).toEqual([0, 1, 2, 0, 1, 2]);
  });

  it('is sent once if the role moves while its holder delegates the task', async () => {
    const [web, worker] = await withLetters();
    const { control } = web.engine;
    const put = control.put.bind(control);
    const held: (() => void)[] = [];
    control.put = async (key, ...rest) => {
      if (key.startsWith('job-node/')) await new Promise<void>((resolve) => held.push(resolve));
      return put(key, ...rest);
    };
    const holder = async () => (await worker.engine.nodes()).find(({ roles }) => roles.includes('jobs'))?.id;
    const replay = run(web, 'replays', { topic: 'order.a' });
    await until(() => held.length === 1);
    web.engine.revokeRole('jobs');
    await web.get('overview');
    const holderMeanwhile = await holder();
    held[0]?.();
    expect(holderMeanwhile).not.toBe(worker.engine.id);
    expect(await replay).toMatchObject({ state: 'done', delivered: 3 });
    expect([await holder(), cluster.consumer.offsets]).toEqual([worker.engine.id, [0, 1, 2, 0, 1, 2]]);
  });

  it('is waited for by a pause, although the worker has no claim and no role', async () => {
    const [web, worker] = await withLetters();
    const other = await cluster.start(web.engine.peer());
    worker.engine.revoke('billing', 'order.a');
    await until(async () => (await web.get('dispatchers/billing')).topics.items[0].node === other.engine.id);
    const responses: (() => void)[] = [];
    cluster.respond = (...request) => void responses.push(() => ack(...request));
    await web.call('POST dispatchers/billing/redrives', { offsets: [0] });
    await until(() => responses.length === 1);
    let looks = 0;
    const pausing = web.call('POST dispatchers/billing/pause');
    await until(() => JSON.stringify(web.engine.control.get('report/node-3')).includes('pausedAt'));
    web.engine.faults.nodes = () => void (looks += 1);
    expect(await Promise.race([pausing, until(() => looks > 4)])).toBeUndefined();
    responses[0]?.();
    expect((await pausing).body).toMatchObject({ paused: true, inFlight: 0 });
  });

  it('says why it waits while no node has the dispatcher, and continues on the next worker', async () => {
    const [web, worker] = await withLetters();
    cluster.respond = (message, response) => (message.offset === 1 ? status(500) : ack)(message, response);
    const { body } = await web.call('POST dispatchers/billing/redrives', { all: true });
    const job = () => web.get(`jobs/${body.id}`);
    await reported([worker], async () => (await job()).problem?.includes('offset 1, attempt 1') === true);
    await worker.close();
    await until(async () => (await job()).problem?.startsWith('no live node has dispatcher billing') === true);
    expect(await run(web, 'discards', { offsets: [2], reason: 'x' })).toMatchObject({ state: 'done', delivered: 1 });
    cluster.respond = ack;
    await cluster.start(web.engine.peer());
    await until(async () => (await job()).state !== 'running');
    expect(await job()).toMatchObject({ state: 'done', delivered: 2 });
    expect(cluster.consumer.offsets.slice(3)).toEqual([0, 1, 1]);
  });

  it('is accepted while the workers are down, and cancelled when the dispatcher is forgotten', async () => {
    const [web, worker] = await withLetters();
    await worker.close();
    const { body } = await web.call('POST dispatchers/billing/redrives', { all: true });
    await until(async () => (await web.get(`jobs/${body.id}`)).problem !== undefined);
    await web.call('DELETE dispatchers/billing?forget=true');
    await until(async () => (await web.get(`jobs/${body.id}`)).state !== 'running');
    expect(await web.get(`jobs/${body.id}`)).toMatchObject({ state: 'cancelled', delivered: 0 });
  });
});

describe('retention with two applications', () => {
  it('applies the policies of both in a scheduled sweep', async () => {
    const logs = [store('web.a', HOUR, 0), store('mail.a', HOUR, HOUR, 0)];
    const age = { maxAgeMs: 60_000 };
    const nodes = await webAndWorker(retained(['mail.*'], age), retained(['web.*'], age));
    await reported(nodes, () => logs.every(({ firstOffset }) => firstOffset > 0));
    expect(logs.map(({ firstOffset }) => firstOffset)).toEqual([1, 2]);
    expect(await nodes[0].get('topics/mail.a')).toMatchObject({ retention: { patterns: ['mail.*'] } });
  });

  it('reports different policies for one topic, and deletes what both would delete', async () => {
    const warn = jest.spyOn(SafeLogger.prototype, 'warn');
    const nodes = await webAndWorker(retained(['a.*'], { maxAgeMs: 2 * HOUR }), retained(['**'], { maxAgeMs: 60_000 }));
    const log = store('a.a', 3 * HOUR, HOUR, 0);
    await nodes[0].call('POST retention/run');
    expect(log.firstOffset).toBe(1);
    const other = { reason: 'other-policy', name: 'node-2', offset: 1, messages: 1 };
    for (const node of nodes) expect((await node.get('topics/a.a')).kept).toMatchObject([other]);
    expect((await nodes[0].get('topics/a.a')).retentionConflict).toMatch(/60000.*node-1, but .*7200000.*node-2/);
    expect((await nodes[1].get('overview')).problems).toMatchObject([{ kind: 'conflict', topic: 'a.a' }]);
    await reported(nodes, () => warn.mock.calls.some(([line]) => /conflicting retention/.test(String(line))));
  });

  it('keeps a topic that was created while the workers are down, until an operator forgets it', async () => {
    const [web, worker] = await webAndWorker({}, retained(['**'], { maxAgeMs: 60_000 }));
    await worker.close();
    const logs = [store('order.a', HOUR), store('order.b', HOUR)];
    const firstOffsetsAfter = async (route: string): Promise<number[]> => {
      await web.call(route);
      await web.call('POST retention/run');
      return logs.map(({ firstOffset }) => firstOffset);
    };
    expect(await firstOffsetsAfter('GET overview')).toEqual([0, 0]);
    expect(await firstOffsetsAfter('DELETE topics/order.a/checkpoints/billing')).toEqual([1, 0]);
    expect(await firstOffsetsAfter('DELETE dispatchers/billing?forget=true')).toEqual([1, 1]);
  });

  it('keeps what an unfinished seek of the other application needs', async () => {
    const [web, worker] = await webAndWorker({}, retained(['**'], { delivered: true }));
    await worker.close();
    const log = store('order.a', HOUR, HOUR, HOUR);
    await new DispatcherRecords(web.engine.control).requestMove('billing', new Map([['order.a', 1]]));
    await log.commit('billing', 3);
    await web.call('POST retention/run');
    expect(log.firstOffset).toBe(1);
  });
});

it('a dispatcher with two definitions shows the difference, and the topics of both', async () => {
  const [web] = await webAndWorker({}, { billing: { patterns: ['pay.*'], timeoutMs: 5, concurrency: 3 } });
  store('order.a');
  store('pay.a');
  expect(await web.get('overview')).toMatchObject({
    problems: [{ kind: 'conflict', dispatcher: 'billing' }],
    dispatchers: [
      {
        topicCount: 2,
        nodes: ['node-1', 'node-2'],
        conflicts: [
          'patterns is [order.**] on node node-2, but [pay.*] on node node-1',
          'timeoutMs is 30000 on node node-2, but 5 on node node-1',
        ],
      },
    ],
  });
});

describe('beside a node of the previous version', () => {
  it('its dispatcher is shown and not forgotten, and a replay says why it waits', async () => {
    const web = await cluster.start(cluster.engines[0], { billing: null });
    await olderNode(cluster.engines[1], [['billing', 'order.*,pay.*']]);
    await web.publish(2);
    expect(await web.get('dispatchers/billing')).toMatchObject({
      lag: 2,
      settings: { patterns: ['order.*', 'pay.*'] },
    });
    expect((await web.call('DELETE dispatchers/billing?forget=true')).status).toBe(409);
    const { body } = await web.call('POST dispatchers/billing/replays', { topic: 'order.a' });
    await until(async () => (await web.get(`jobs/${body.id}`)).problem?.includes('older version') === true);
  });

  it('a task that it would cancel is rejected', async () => {
    await olderNode(cluster.engines[0], [], 'jobs');
    const worker = await cluster.start(cluster.engines[1]);
    await worker.publish();
    expect(await worker.call('POST dispatchers/billing/replays', { topic: 'order.a' })).toMatchObject({
      status: 409,
      body: { detail: expect.stringContaining('node node-1 runs all tasks with an older version') },
    });
  });

  it('policies run although it has the role', async () => {
    await olderNode(cluster.engines[0], [], 'retention');
    const log = store('mail.a', HOUR, 0);
    await cluster.start(cluster.engines[1], retained(['mail.*'], { maxAgeMs: 60_000 }));
    await until(() => log.firstOffset > 0);
    expect(log.firstOffset).toBe(1);
  });
});
