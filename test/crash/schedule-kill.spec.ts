import { setTimeout } from 'node:timers/promises';
import { describe, expect, it } from '@jest/globals';
import { type BrokerProcess, brokerProcesses } from '../support/broker-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

/** `MMMQ_SCHEDULE_KILLS` sets the number of kills. */
const KILLS = Number(process.env['MMMQ_SCHEDULE_KILLS'] ?? '3');
/** Many schedules with one due time, so that a kill meets some between their publish and their record. */
const NAMES = Array.from({ length: 30 }, (_, index) => `s${index}`);
const CONFIG = JSON.stringify({
  mmmq: { admin: { port: 0 }, schedules: NAMES.map((name) => ({ name, cron: '* * * * * *', topic: 'tick' })) },
});

const brokers = brokerProcesses();
const newDirectory = temporaryDirectories();

async function get(broker: BrokerProcess, path: string) {
  return (await fetch(`${await broker.adminUrl()}/admin/v1/${path}`)).json();
}

async function ticksOf(broker: BrokerProcess, from = 0): Promise<{ id: string; timestamp: number }[]> {
  const { items = [], next } = await get(broker, `topics/tick/messages?from=${from}&limit=1000`);
  return typeof next === 'string' && items.length > 0
    ? [...items, ...(await ticksOf(broker, from + items.length))]
    : items;
}

describe('the built broker with schedules', () => {
  it('repeats no time and publishes none early when it is killed under load', async () => {
    const cwd = await newDirectory();
    const seen = new Set<string>();
    for (let kill = 0; kill < KILLS; kill += 1) {
      const broker = await brokers.start({ cwd, config: CONFIG });
      const load = (async () => {
        while (await broker.publish({ topic: 'load', content: 1 }).catch(() => false));
      })();
      const startedAtMs = Date.now();
      let ticks = await ticksOf(broker);
      for (; !ticks.some(({ id }) => Date.parse(id.slice(-20)) > startedAtMs); await setTimeout(2))
        ticks = await ticksOf(broker);
      await broker.end('SIGKILL');
      await load;
      for (const { id } of ticks) seen.add(id);
    }

    const broker = await brokers.start({ cwd, config: CONFIG });
    const startedAtMs = Date.now();
    const isCurrent = ({ source, lastAt }): boolean => source === 'settings' && lastAt > startedAtMs - 1000;
    while (!(await get(broker, 'schedules')).items.every(isCurrent)) await setTimeout(20);
    const ticks = await ticksOf(broker);
    const ids = ticks.map(({ id }) => id);
    expect({
      repeated: ids.filter((id, index) => ids.indexOf(id) !== index),
      lost: [...seen].filter((id) => !ids.includes(id)),
      early: ticks.filter(({ id, timestamp }) => timestamp < Date.parse(id.slice(-20))),
    }).toEqual({ repeated: [], lost: [], early: [] });
    expect(ids.length).toBeGreaterThan(NAMES.length);
    const metrics = await (await fetch(`${await broker.adminUrl()}/metrics`)).text();
    expect(metrics).toMatch(/^mmmq_schedules_late_seconds \d/m);
  }, 300_000);
});
