import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { MemoryEngine } from '../../../test/support/memory-engine.js';
import { JumpingClock, ScheduleNode } from '../../../test/support/schedule-node.js';
import { until } from '../../../test/support/until.js';
import { ErrorCode, MmmqError } from '../../core/index.js';
import { messageOf } from '../../message/index.js';
import type { ScheduleDefinition } from '../settings/index.js';
import { scheduleOfRequest } from './index.js';

const [MINUTE, HOUR] = [60_000, 3_600_000];
const START = Date.parse('2026-01-01T00:30:00Z');
const HOURLY = { name: 'hourly', cron: '0 * * * *', topic: 'tick' };
const FULL = { stored: 0, failure: new MmmqError(ErrorCode.DISK_FULL, 'the disk is full') };

let clock: JumpingClock;
let engine: MemoryEngine;
let node: ScheduleNode;
let logged: string[];
const nodes: ScheduleNode[] = [];

async function start(on: MemoryEngine, schedules: readonly ScheduleDefinition[] = [HOURLY]): Promise<ScheduleNode> {
  node = await ScheduleNode.start(on, clock, schedules);
  nodes.push(node);
  await node.schedules.settled();
  return node;
}

async function restartAfter(ms: number, schedules?: readonly ScheduleDefinition[]): Promise<void> {
  await node.close();
  clock.advance(ms);
  await start((engine = engine.restarted()), schedules);
}

async function pass(...steps: number[]): Promise<void> {
  for (const ms of steps) {
    clock.advance(ms);
    for (const { schedules } of nodes) await schedules.settled();
  }
}

const hours = async (topic?: string) => (await node.ticks(topic)).map(({ id }) => id.slice(-9, -4));
const put = (name: string, fields: object = {}) =>
  node.schedules.put(scheduleOfRequest(name, { cron: HOURLY.cron, topic: 'tick', ...fields }));

beforeEach(() => {
  [clock, engine, logged] = [new JumpingClock(START), new MemoryEngine(), []];
  const log = (line: unknown): void => void logged.push(String(line));
  Logger.overrideLogger({ log, warn: log, error: log });
});

afterEach(async () => {
  for (const each of nodes.splice(0)) await each.close();
});

describe('a schedule', () => {
  it('publishes its message when its timer ends, and not before', async () => {
    await start(engine, [{ ...HOURLY, content: { a: 1 }, key: 'k', headers: { h: 'v' } }]);
    await pass(30 * MINUTE - 1);
    expect(node.schedules.all()).toMatchObject([{ source: 'code', lastAt: null, nextAt: START + 30 * MINUTE }]);
    expect(await hours()).toEqual([]);
    await until(() => clock.waiting > 0);
    clock.advance(1);
    await until(() => node.schedules.get('hourly').lastAt === clock.now());
    expect(engine.logs.get('tick').payloads.map((payload) => JSON.parse(payload.toString()))).toEqual([
      {
        topic: 'tick',
        id: 'cron:hourly:2026-01-01T01:00:00Z',
        key: 'k',
        headers: { h: 'v' },
        content: { a: 1 },
        timestamp: clock.now(),
      },
    ]);
  });

  it('publishes every time that a short stall has delayed', async () => {
    await start(engine, [{ ...HOURLY, cron: '* * * * * *' }]);
    await pass(5000);
    expect(await node.ticks()).toHaveLength(5);
  });

  it.each([
    ['last', 5 * HOUR, ['05:00', '06:00']],
    ['skip', 5 * HOUR, ['06:00']],
    ['skip', 30 * MINUTE + 10_000, ['01:00']],
    ['skip', 4.5 * HOUR + MINUTE, ['05:00']],
    ['skip', 4.5 * HOUR + MINUTE + 1, []],
  ] as const)('with missed: %s and %d ms of downtime publishes %j', async (missed, downMs, expected) => {
    await start(engine, [{ ...HOURLY, missed }]);
    await restartAfter(downMs, [{ ...HOURLY, missed }]);
    await pass(30 * MINUTE);
    expect(await hours()).toEqual(expected);
  });

  it('publishes one message after a year without a broker, even if it is due every second', async () => {
    const schedules = [{ ...HOURLY, cron: '* * * * * *', timezone: 'Europe/Berlin' }];
    await start(engine, schedules);
    await restartAfter(365 * 24 * HOUR, schedules);
    expect(await node.ticks()).toMatchObject([{ dueMs: clock.now() }]);
    expect(logged).toContainEqual(expect.stringContaining('publishing only the last'));
  });

  it('does not apply a new expression to the past', async () => {
    await start(engine);
    await restartAfter(HOUR, [{ ...HOURLY, cron: '15 * * * *' }]);
    await pass(45 * MINUTE);
    expect(await hours()).toEqual(['02:15']);
  });

  it('repeats nothing when the clock is set back', async () => {
    await start(engine);
    await pass(30 * MINUTE, HOUR);
    clock.jump(-90 * MINUTE);
    await pass(0, 30 * MINUTE, HOUR, HOUR);
    expect(await hours()).toEqual(['01:00', '02:00', '03:00']);
  });

  it('goes on when a jump into the future is corrected', async () => {
    await start(engine);
    clock.jump(1000 * HOUR);
    await pass(0);
    clock.jump(-1000 * HOUR);
    await pass(0, 30 * MINUTE);
    expect(await hours()).toEqual(['16:00', '01:00']);
  });

  it('retries a failing topic, reports it, and lets the other schedules run', async () => {
    await start(engine, [HOURLY, { ...HOURLY, name: 'other', topic: 'other' }]);
    engine.faults.append = (topic) => (topic === 'tick' ? FULL : undefined);
    await pass(30 * MINUTE);
    expect(node.schedules.get('hourly')).toMatchObject({ nextAt: clock.now(), problem: 'the disk is full' });
    expect(await hours('other')).toEqual(['01:00']);
    delete engine.faults.append;
    await pass(2000);
    expect([await hours(), node.schedules.get('hourly').problem]).toEqual([['01:00'], undefined]);
  });

  it('fails startup if its message is too large', async () => {
    await expect(start(engine, [{ ...HOURLY, content: 'x'.repeat(1000) }])).rejects.toThrow('schedules[0].content');
  });

  it('costs a broker without schedules no role, timer or record', async () => {
    await start(engine, []);
    expect([(await engine.nodes())[0].roles, clock.waiting, engine.control.entries()]).toEqual([[], 0, []]);
  });
});

describe('a schedule from the admin API', () => {
  it('runs from its creation, survives a restart, and ends with its removal', async () => {
    await start(engine, []);
    expect(await put('a')).toEqual({ isCreated: true });
    await restartAfter(HOUR, []);
    await node.schedules.remove('a');
    await pass(HOUR);
    expect([await hours(), engine.control.entries()]).toEqual([['01:00'], []]);
    await put('a');
    await pass(0, 30 * MINUTE);
    expect(await hours()).toEqual(['01:00', '03:00']);
  });

  it('keeps an overdue time when only its message changes', async () => {
    await start(engine, []);
    await put('a', { topic: 'full' });
    engine.faults.append = (topic) => (topic === 'full' ? FULL : undefined);
    await pass(30 * MINUTE, 1);
    expect(await put('a')).toEqual({ isCreated: false });
    await pass(0);
    expect(await hours()).toEqual(['01:00']);
  });

  it('cannot take a name, or remove a schedule from code', async () => {
    await start(engine);
    await put('a');
    await expect(put('Hourly')).rejects.toMatchObject({ status: 409 });
    await expect(put('A')).rejects.toMatchObject({ status: 409 });
    await expect(put('b', { content: 'x'.repeat(1000) })).rejects.toMatchObject({ status: 400, field: 'content' });
    await expect(node.schedules.remove('hourly')).rejects.toMatchObject({ status: 409 });
    await expect(node.schedules.remove('b')).rejects.toMatchObject({ status: 404 });
  });

  it('is shadowed by one from code, and can still be removed', async () => {
    await start(engine, []);
    await put('hourly', { topic: 'shadowed' });
    await restartAfter(0);
    await pass(30 * MINUTE);
    await node.schedules.remove('hourly');
    expect([await hours(), await hours('shadowed')]).toEqual([['01:00'], []]);
    expect(logged).toContainEqual(expect.stringContaining('does not run'));
  });
});

describe('schedules on several nodes', () => {
  it('run on one node, also if added on another, and move when it stops', async () => {
    const peer = engine.peer();
    const first = await start(engine);
    await start(peer);
    await put('added', { topic: 'added' });
    await pass(30 * MINUTE);
    await first.close();
    await pass(HOUR);
    expect([await hours(), await hours('added')]).toEqual([
      ['01:00', '02:00'],
      ['01:00', '02:00'],
    ]);
  });

  it('do not repeat a message that has left the id window before the takeover', async () => {
    const peer = engine.peer();
    await start(engine);
    await start(peer);
    engine.faults.append = (topic) => (topic === '@control' ? FULL : undefined);
    await pass(30 * MINUTE);
    expect(node.schedules.get('hourly').lastAt).toBeNull();
    await node.topicQueues.appendAll(
      Array.from({ length: 10_100 }, (_, n) => messageOf({ topic: 'tick', id: `other-${n}`, content: n })),
    );
    delete engine.faults.append;
    engine.fenceRole('schedules');
    await pass(0, 0);
    expect([await hours(), node.schedules.get('hourly').lastAt]).toEqual([['01:00'], clock.now()]);
  });

  it('ignore a frozen leader that continues after a takeover', async () => {
    const peer = engine.peer();
    const frozen = await start(engine);
    await start(peer);
    let thaw: (() => void) | undefined;
    engine.faults.append = (topic) =>
      topic === 'tick' ? new Promise((resolve) => (thaw = () => resolve(undefined))) : undefined;
    clock.advance(30 * MINUTE);
    await until(() => thaw !== undefined);
    engine.fenceRole('schedules');
    await until(() => node.schedules.get('hourly').lastAt !== null);
    clock.advance(HOUR);
    await node.schedules.settled();
    delete engine.faults.append;
    thaw();
    await frozen.schedules.settled();
    expect([await hours(), node.schedules.get('hourly').lastAt]).toEqual([['01:00', '02:00'], clock.now()]);
  });
});
