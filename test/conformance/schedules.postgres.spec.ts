import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { scheduleOfRequest } from '../../src/broker/schedules/index.js';
import { TestingClock } from '../../src/testing/testing.clock.js';
import { newSchemaName, postgresEngine, postgresOptions } from '../support/postgres-engine.js';
import { PostgresServer } from '../support/postgres-server.js';
import { ScheduleNode } from '../support/schedule-node.js';
import { until } from '../support/until.js';

const HOUR = 3_600_000;
const HOURLY = { cron: '0 * * * *', topic: 'tick' };

let server: PostgresServer;
const nodes: ScheduleNode[] = [];

beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(async () => {
  for (const node of nodes) await node.close();
  await server.stop();
});

it('publishes each time once from two nodes on PostgreSQL, before and after a takeover', async () => {
  const options = postgresOptions(await server.createDatabase(), newSchemaName());
  const clock = new TestingClock(Date.UTC(2026, 0, 1));
  const start = async (): Promise<ScheduleNode> => {
    nodes.push(await ScheduleNode.start(postgresEngine(options), clock, [{ name: 'code', ...HOURLY }]));
    return nodes.at(-1);
  };
  const first = await start();
  await until(() => first.engine.control.entries('schedule-progress/').length === 1);
  const second = await start();
  await second.schedules.put(scheduleOfRequest('api', HOURLY));
  const passAnHour = (): Promise<void> => {
    clock.advance(HOUR);
    return until(() => second.schedules.all().every(({ lastAt }) => lastAt === clock.now()));
  };
  await passAnHour();
  await nodes.shift().close();
  await passAnHour();
  await second.engine.refresh();
  expect((await second.ticks()).map(({ id }) => id.replace(/2026.*T/, '')).toSorted()).toEqual([
    'cron:api:01:00:00Z',
    'cron:api:02:00:00Z',
    'cron:code:01:00:00Z',
    'cron:code:02:00:00Z',
  ]);
});
