import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { temporaryDirectories } from '../../../test/support/temporary-directory.js';
import { brokerSettings, CronTimes } from './index.js';
import { loadSettings } from './standalone/index.js';

const newDirectory = temporaryDirectories();
const BASE = { name: 'a', cron: '0 9 * * *', topic: 't' };

describe('the settings of a schedule', () => {
  it('come from the file, with the keys of the content and the headers unchanged', async () => {
    const cwd = await newDirectory();
    const content = '{ user-id: [1, { Max_Bytes: "5" }], constructor: x, region: "${REGION}" }';
    const schedule = `{ name: a, cron: '*/5 * * * *', topic: t, headers: { tenant-id: x }, content: ${content} }`;
    writeFileSync(join(cwd, 'mmmq.yaml'), `mmmq:\n  schedules:\n    - ${schedule}\n`);
    const { broker } = loadSettings({ cwd, env: { MMMQ_CONFIG_FILE: 'mmmq.yaml', REGION: 'eu' } });
    const { source, list } = brokerSettings(broker, 'x').schedules;
    expect({ source, ...list[0] }).toMatchObject({ source: 'settings', timezone: 'UTC', missed: 'last' });
    expect(JSON.stringify([list[0].headers, list[0].content])).toBe(
      '[{"tenant-id":"x"},{"user-id":[1,{"Max_Bytes":"5"}],"constructor":"x","region":"eu"}]',
    );
  });

  it.each([
    [undefined, {}],
    [0, 0],
    [false, false],
    [[1], [1]],
    [new Date(0), '1970-01-01T00:00:00.000Z'],
  ])('take the content %j', (content, stored) => {
    expect(brokerSettings({ schedules: [{ ...BASE, content }] }, 'x').schedules.list[0].content).toEqual(stored);
  });

  it.each([
    ...['', '* * *', '@daily', '2030-01-01T00:00:00', '61 * * * *', '0 0 30 2 *', '0 0 0 * * * 2030', 5].map(
      (cron) => ({ cron }),
    ),
    ...['Mars/Olympus', '+02:00', ''].map((timezone) => ({ timezone })),
    ...['a:b', '..', 'n'.repeat(65), undefined].map((name) => ({ name })),
    ...['dlq.a', '@control', 'a b', undefined].map((topic) => ({ topic })),
    { content: new Set([1]) },
    { content: () => 1 },
    { key: '' },
    { headers: { 'a b': 'c' } },
    { headers: { a: 1 } },
    { missed: 'all' },
    { every: 5 },
  ])('name the invalid field of %p', (fields) => {
    expect(() => brokerSettings({ schedules: [{ ...BASE, ...fields }] }, 'x')).toThrow(
      `schedules[0].${Object.keys(fields)[0]}`,
    );
  });

  it('need distinct names', () => {
    expect(() => brokerSettings({ schedules: [BASE, { ...BASE, name: 'A' }] }, 'x')).toThrow(
      'schedules[1].name = "A": must differ from schedules[0].name',
    );
  });
});

describe('CronTimes', () => {
  const text = (ms: number): string => new Date(ms).toISOString().slice(5, 16);

  it.each([
    ['a skipped time when the clock has jumped', '30 2 * * *', '2026-03-28T12:00Z', ['03-29T01:00', '03-30T00:30']],
    ['a repeated time once', '30 2 * * *', '2026-10-24T12:00Z', ['10-25T00:30', '10-26T01:30']],
    ['no repeat when asked within the repeated hour', '30 2 * * *', '2026-10-25T01:10Z', ['10-26T01:30']],
    ['a skipped time of a list', '30 2,14 * * *', '2026-03-28T20:00Z', ['03-29T01:00', '03-29T12:30']],
    ['a repeated time of a range once', '30 2-3 * * *', '2026-10-24T20:00Z', ['10-25T00:30', '10-25T02:30']],
    ['every hour through the repeated hour', '30 * * * *', '2026-10-25T00:00Z', ['10-25T00:30', '10-25T01:30']],
    ['the same local time in summer', '0 9 * * *', '2026-03-28T00:00Z', ['03-28T08:00', '03-29T07:00']],
  ])('gives %s', (_name, cron, from, expected) => {
    const times = new CronTimes(cron, 'Europe/Berlin');
    let ms = Date.parse(from);
    expect(expected.map(() => text((ms = times.next(ms))))).toEqual(expected);
  });

  it.each([
    ['*/20 2 * * *', 'Europe/Berlin', '2026-10-24T20:00Z'],
    ['15,45 1-3 * * *', 'Europe/Berlin', '2026-03-28T20:00Z'],
    ['*/20 * * * *', 'Australia/Lord_Howe', '2026-04-04T12:00Z'],
    ['0 0 * * *', 'America/Santiago', '2026-09-05T22:00Z'],
  ])('finds the same last time as stepping does for %s in %s', (cron, timezone, from) => {
    const times = new CronTimes(cron, timezone);
    const first = times.next(Date.parse(from));
    let stepped = first;
    for (let until = first; until < first + 3 * 3_600_000; until += 7 * 60_000) {
      while (times.next(stepped) <= until) stepped = times.next(stepped);
      expect(text(times.last(first, until))).toBe(text(stepped));
    }
  });
});
