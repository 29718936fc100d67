import { createHash } from 'node:crypto';
import { afterEach, expect, it } from '@jest/globals';
import type { INestApplication } from '@nestjs/common';
import request from 'supertest';
import { OperationsModule } from '../../src/index.js';
import { brokerApplication } from '../support/broker-application.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';

const TOKENS = { admin: ['admin'], reports: ['admin', 'publish:report.**'] };
const YEARLY = { cron: '0 9 29 2 *', topic: 'report.due' };

const newDirectory = temporaryDirectories();
let app: INestApplication;

afterEach(() => app.close());

async function start(admin: object, schedules: readonly object[] = []): Promise<void> {
  const tokens = Object.entries(TOKENS).map(([name, scopes]) => {
    return { name, scopes, sha256: createHash('sha256').update(name).digest('hex') };
  });
  ({ app } = await brokerApplication({
    broker: { storage: { rootDir: await newDirectory(), reserveBytes: 0 }, schedules },
    metadata: { imports: [OperationsModule.forRoot({ auth: { tokens }, admin })] },
  }));
}

function call(token: keyof typeof TOKENS, method: 'get' | 'put' | 'post' | 'delete', path: string, body?: object) {
  const url = path.startsWith('/') ? path : `/admin/v1/${path}`;
  return request(app.getHttpServer())[method](url).auth(token, { type: 'bearer' }).send(body);
}

it("needs the topic's scope to add, change or run a schedule, if the setting asks for it", async () => {
  await start({ schedulesNeedPublishScope: true, maxSchedules: 1 }, [{ ...YEARLY, name: 'code', topic: 'payment' }]);
  await call('admin', 'put', 'schedules/s', YEARLY).expect(403);
  await call('reports', 'put', 'schedules/s', YEARLY).expect(201);
  await call('reports', 'put', 'schedules/second', YEARLY).expect(409);
  await call('reports', 'put', 'schedules/s', { ...YEARLY, topic: 'payment' }).expect(403);
  await call('reports', 'post', 'schedules/code/runs', {}).expect(403);
  await call('admin', 'post', 'schedules/s/runs', {}).expect(403);
  for (const isRepeat of [false, true]) {
    const { body } = await call('reports', 'post', 'schedules/s/runs', {}).set('idempotency-key', 'k').expect(200);
    expect(body).toMatchObject({ topic: 'report.due', offset: 0, isRepeat });
  }
  expect((await call('admin', 'get', 'topics')).body.items).toMatchObject([{ topic: 'report.due', next: 1 }]);
  expect((await call('admin', 'get', 'audit?limit=3')).body.items).toMatchObject([
    { actor: 'reports', act: 'schedule.run', target: 's', result: 'ok' },
    { actor: 'reports', act: 'schedule.run', target: 's', result: 'ok' },

    { actor: 'admin', act: 'schedule.run', result: expect.stringContaining('no publish:<pattern> scope') },
  ]);
  await call('admin', 'delete', 'schedules/s').expect(204);
});

it('names a failing schedule in the overview and the metrics, until it is corrected', async () => {
  await start({});
  await call('reports', 'post', 'messages', { topic: 'report.due', content: 1 }).expect(200);
  await call('admin', 'put', 'schedules/s', { cron: '* * * * * *', topic: 'report.DUE' }).expect(201);
  const problems = async () => (await call('admin', 'get', 'overview')).body.problems.filter((each) => each.schedule);
  const metrics = async () => (await call('admin', 'get', '/metrics')).text;
  await until(async () => (await problems()).length > 0);
  const message = expect.stringMatching(/^Schedule s has been failing since 2\S+: .*only in case.*Correct the topic/);
  expect(await problems()).toEqual([{ kind: 'schedule', severity: 'error', schedule: 's', message }]);
  expect(await metrics()).toMatch(/^mmmq_schedule_failing_seconds\{schedule="s",cause="definition"\} \d/m);
  await call('admin', 'put', 'schedules/s', YEARLY).expect(200);
  expect(await problems()).toEqual([]);
  expect(await metrics()).not.toContain('schedule="s"');
});
