import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { releasedSource } from '../queues/support/released-source.js';
import { nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const PROGRAM = join(import.meta.dirname, 'daily-job.program.mjs');
const RAISED_AGE = join(import.meta.dirname, 'raised-age.program.mjs');
const HOUR_MS = 3_600_000;
const HOURS_AGO = { friday: 97, monday: 25, tuesday: 0 };

const newDirectory = temporaryDirectories();
const run = nodeProcesses();
let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(() => server.stop());

/** @returns for each day, the results on a directory and on PostgreSQL */
async function runDays(root: string, hoursAgo: number[], ofFirstDay: object = {}): Promise<object[][]> {
  const cwd = await newDirectory();
  const stores = [{ dir: './data' }, { postgres: { url: await server.createDatabase(), timeoutMs: 60_000 } }];
  const days = [];
  for (const hours of hoursAgo) {
    const settings = { root, stores, agoMs: hours * HOUR_MS, ...(days.length === 0 && ofFirstDay) };
    const program = run(PROGRAM, { cwd, env: { SETTINGS: JSON.stringify(settings) } });
    days.push(JSON.parse((await program.printed(/results: (.*)\n/))[1]));
    expect(await program.ended()).toMatchObject({ code: 0 });
  }
  return days;
}

const onBoth = (...days: object[]) => days.map((day) => [day, day]);
const ONCE = { imports: 1 };

describe('a short process that adds the same job id after a gap', () => {
  it('runs it once a day on release f633f18a', async () => {
    const { root } = await releasedSource('f633f18a');
    expect(await runDays(root, Object.values(HOURS_AGO))).toMatchObject(onBoth(ONCE, ONCE, ONCE));
  });

  it("keeps Friday's other job on release 9de22889, because the clock may be ahead", async () => {
    const { root } = await releasedSource('9de22889');
    expect(await runDays(root, [HOURS_AGO.friday, HOURS_AGO.monday])).toMatchObject(onBoth({ kept: 2 }, { kept: 3 }));
  });

  it.each(['release 9de22889', 'today'])(
    "does not repeat that release's job with its own option, on %s",
    async (on) => {
      const { root } = await releasedSource('9de22889');
      const friday = { root, ownOptions: { removeOnComplete: false } };
      const days = await runDays(on === 'today' ? resolve('dist') : root, [HOURS_AGO.friday, HOURS_AGO.monday], friday);
      expect(days).toMatchObject(onBoth(ONCE, { imports: 0 }));
    },
  );

  it('does both today', async () => {
    const expected = onBoth({ ...ONCE, kept: 2 }, { ...ONCE, kept: 3 }, ONCE);
    expect(await runDays(resolve('dist'), Object.values(HOURS_AGO))).toMatchObject(expected);
  });
});

describe.each(['a directory', 'PostgreSQL'])('adds after a gap, in a process without a worker, on %s', (kind) => {
  const ageOf = (hours: number) => ({ removeOnComplete: { age: hours * 3_600 } });

  const everyAdd = ['flow', 'otherProcess', 'plain', ...(kind === 'PostgreSQL' ? ['transaction'] : [])];

  /**
   * @param worker the settings of a worker that starts and stops before the adds
   * @returns the adds that have replaced their job of Friday, which ran with an age of one hour
   */
  async function replacedOn(
    root: string,
    retention: object,
    { otherRoot = root, fridayRelease = '9de22889', worker = undefined } = {},
  ): Promise<string[]> {
    const cwd = await newDirectory();
    const store =
      kind === 'PostgreSQL'
        ? { postgres: { url: await server.createDatabase(), timeoutMs: 60_000 } }
        : { dir: './data' };
    const start = (settings: object) =>
      run(RAISED_AGE, { cwd, env: { SETTINGS: JSON.stringify({ store, ...settings }) } });
    const { root: released } = await releasedSource(fridayRelease);
    const friday = start({ root: released, step: 'run', retention: ageOf(1), agoMs: HOURS_AGO.friday * HOUR_MS });
    expect(await friday.ended()).toMatchObject({ code: 0 });
    if (worker) expect(await start({ root, step: 'startWorker', ...worker }).ended()).toMatchObject({ code: 0 });
    const today = start({ root, otherRoot, step: 'addAgain', retention });
    const [, waiting] = await today.printed(/waiting: (.*)\n/);
    expect(await today.ended()).toMatchObject({ code: 0 });
    return JSON.parse(waiting);
  }

  it('replace no job that a raised age keeps, as on release 9de22889', async () => {
    expect(await replacedOn((await releasedSource('9de22889')).root, ageOf(720))).toEqual([]);
    expect(await replacedOn(resolve('dist'), ageOf(720))).toEqual([]);
  });

  it('replace no job from a process of that release either', async () => {
    const { root: otherRoot } = await releasedSource('9de22889');
    expect(await replacedOn(resolve('dist'), ageOf(720), { otherRoot })).toEqual([]);
  });

  it.each([{ count: 100 }, false])('replace no job if %j has taken the place of the age', async (removeOnComplete) => {
    expect(await replacedOn(resolve('dist'), { removeOnComplete })).toEqual([]);
  });

  it('replace no job if a deploy has removed the options, as on release 9de22889', async () => {
    expect(await replacedOn((await releasedSource('9de22889')).root, {})).toEqual([]);
    expect(await replacedOn(resolve('dist'), {})).toEqual([]);
  });

  it('replace every job if both ages have passed', async () => {
    expect(await replacedOn(resolve('dist'), ageOf(48))).toEqual(everyAdd);
  });

  it('replace every job if only a worker has the option and has started since, as on release f633f18a', async () => {
    const worker = { retention: ageOf(1) };
    const ofRelease = { fridayRelease: 'f633f18a', worker: { ...worker, awaitsSweep: true } };
    expect(await replacedOn((await releasedSource('f633f18a')).root, {}, ofRelease)).toEqual(everyAdd);
    expect(await replacedOn(resolve('dist'), {}, { worker })).toEqual(everyAdd);
  });

  it('replace no job after that start if a deploy has raised the age, as on release 9de22889', async () => {
    const worker = { retention: ageOf(1) };
    expect(await replacedOn((await releasedSource('9de22889')).root, ageOf(720), { worker })).toEqual([]);
    expect(await replacedOn(resolve('dist'), ageOf(720), { worker })).toEqual([]);
  });

  it.each([{ removeOnComplete: true }, { removeOnFail: { age: 3_600 } }])(
    'replace every job after that start with %j too',
    async (retention) => {
      expect(await replacedOn(resolve('dist'), retention, { worker: { retention: ageOf(1) } })).toEqual(everyAdd);
    },
  );
});
