import { describe, expect, it } from '@jest/globals';
import { Cron, CronExpression, ScheduleModule, SchedulerRegistry } from '@nestjs/schedule';
import { Test } from '@nestjs/testing';
import * as fc from 'fast-check';
import { CronTimes, scheduleSettings } from '../../../broker/settings/index.js';
import { scheduleExpressionOf } from './cron-expression.js';

const START = '2026-01-30T22:58:57Z';
const TIMES = 12;

function timesAfter(start: string, next: (afterMs: number) => number, count: number): string[] {
  let ms = Date.parse(start);
  return Array.from({ length: count }, () => new Date((ms = next(ms))).toISOString());
}

async function timesOfNest(expression: string, timeZone = 'UTC', start = START, count = TIMES): Promise<string[]> {
  class Tasks {
    @Cron(expression, { name: 'task', timeZone, disabled: true })
    run(): void {}
  }
  const module = await Test.createTestingModule({ imports: [ScheduleModule.forRoot()], providers: [Tasks] }).compile();
  const { cronTime } = (await module.init()).get(SchedulerRegistry).getCronJob('task');
  await module.close();
  return timesAfter(start, (ms) => cronTime.getNextDateFrom(new Date(ms), timeZone).toMillis(), count);
}

function ownTimes(expression: string, timezone = 'UTC', start = START, count = TIMES): string[] {
  const [{ cron }] = scheduleSettings([{ name: 'task', cron: scheduleExpressionOf(expression), topic: 't' }], 'a test');
  const times = new CronTimes(cron, timezone);
  return timesAfter(start, (ms) => times.next(ms), count);
}

/** `@Cron` looks only eight years ahead, so an expression that may be yearly is compared fewer times. */
async function expectSame(expression: string, zone = 'UTC', start = START, count = 5): Promise<void> {
  const expected = await timesOfNest(expression, zone, start, count);
  expect([expression, ownTimes(expression, zone, start, count)]).toEqual([expression, expected]);
}

describe('compared with @nestjs/schedule', () => {
  it('every CronExpression has the same times', async () => {
    for (const expression of Object.values(CronExpression)) await expectSame(expression);
  });

  it.each('@yearly @monthly @weekly @daily @hourly @minutely @secondly @weekdays @weekends @DAILY'.split(' '))(
    '%s has the same times',
    (nickname) => expectSame(nickname, 'Asia/Kathmandu'),
  );

  it.each([
    '0 0 1 * MON',
    '0 0 */2 * WED',
    '0 0 1/2 * WED',
    '0 0 13 * */2',
    '0 0 1-31 * MON',
    '0 0 13 * 0-6',
    '0 0 13 * 1-7',
    '0 0 * * 1/2',
    '0 0 * * fri-7',
    '*/90 * * * *',
    '5/15 * * JAN-mar,Dec *',
    ' 00 09  * * * ',
  ])('"%s" has the same times', (expression) => expectSame(expression, 'UTC', START, TIMES));

  it('generated expressions have the same times', async () => {
    const field = (min: number, max: number) => {
      const value = fc.integer({ min, max });
      const range = fc.tuple(value, value).map((ends) => ends.toSorted((a, b) => a - b).join('-'));
      const base = fc.oneof(fc.constant('*'), value.map(String), range);
      const stepped = fc.tuple(base, fc.integer({ min: 1, max: max + 5 })).map((parts) => parts.join('/'));
      return fc.array(fc.oneof(base, stepped), { minLength: 1, maxLength: 2 }).map((items) => items.join());
    };
    const [time, date] = [
      fc.tuple(field(0, 59), field(0, 59), field(0, 23)),
      fc.tuple(field(1, 28), field(1, 12), field(0, 7)),
    ];
    const property = fc.property(time, date, async (timeFields, dateFields) => {
      await expectSame(`${timeFields.join(' ')} * * *`);
      await expectSame(`0 0 ${dateFields.join(' ')}`);
    });
    await fc.assert(property, { seed: 1, numRuns: 60 });
  });

  it.each(['2026-03-27T12:00:00Z', '2026-10-23T12:00:00Z'])(
    'daylight saving time changes alike after %s',
    async (at) => {
      for (const expression of ['0 9 * * *', '0 0 * * *', '0 2 * * *', '30 2 * * *'])
        await expectSame(expression, 'Europe/Berlin', at);
    },
  );

  it('a daily time after the repeated hour is due once, where @Cron calls its method twice', async () => {
    const night = ['0 3 * * *', 'Europe/Berlin', '2026-10-24T12:00:00Z', 2] as const;
    expect(await timesOfNest(...night)).toEqual(['2026-10-25T01:00:00.000Z', '2026-10-25T02:00:00.000Z']);
    expect(ownTimes(...night)).toEqual(['2026-10-25T02:00:00.000Z', '2026-10-26T02:00:00.000Z']);
  });

  it.each([
    '',
    '@annually',
    '* * * *',
    '* * * * * * *',
    '0 0 L * *',
    '0 0 ? * MON',
    '0 0 * * FRI#2',
    '0 0 * * MONDAY',
    '0 0 * * SAT-SUN',
    '0 0 1 0 *',
    '60 * * * *',
    '*/0 * * * *',
    '1,,2 * * * *',
  ])('"%s" is rejected by both', async (expression) => {
    await expect(timesOfNest(expression)).rejects.toThrow(/field|alias/i);
    expect(() => ownTimes(expression)).toThrow(SyntaxError);
  });
});
