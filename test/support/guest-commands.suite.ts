import { expect, it } from '@jest/globals';
import type { shops } from './shop.js';
import { until } from './until.js';

/** A new place for an application's data: its options, and the flags that name it. */
export type NewTarget = () => Promise<{ place: object; flags: string[]; env?: object }>;

const CLEAN = { code: 0, signal: null };

/** A slow store of jobs is reported as unknown at first. */
export function untilProblems(call: (route: string) => Promise<Record<string, unknown>>, kinds: string[]) {
  return until(async () => {
    const { problems } = (await call('overview')) as { problems: { kind: string }[] };
    return String(problems.map(({ kind }) => kind).sort()) === String(kinds);
  });
}

/** What `mmmq console` and the commands do with an application's events, on every store. */
export function describeGuestCommands(tools: ReturnType<typeof shops>, newTarget: NewTarget): void {
  const { eventsShop, shop, run, follow, openConsole } = tools;

  async function application(options: object) {
    const { place, flags, env } = await newTarget();
    const mmmq = (line: string) => run([...line.split(' '), ...flags], env);
    const json = async (line: string) => {
      const { output, errors } = await mmmq(`${line} --json`);
      expect(errors).toBe('');
      return JSON.parse(output);
    };
    return { place, flags, env, mmmq, json, program: await eventsShop({ ...place, ...options }) };
  }

  it('publishes to a running application, follows its topic, and redrives its dead letter', async () => {
    const { flags, mmmq, json, program } = await application({ rejects: [1] });
    const { problems, dispatchers } = await json('status');
    expect(problems).toMatchObject([{ kind: 'dead-letters' }]);
    const tail = follow(['tail', 'order.created', ...flags]);
    await tail.printed(/"id":"last"/);
    expect(await mmmq('publish order.created {"id":7} --id seven')).toEqual({
      code: 0,
      output: 'Published to order.created at offset 2.\n',
      errors: '',
    });
    await Promise.all([program.printed(/mailed 7/), tail.printed(/"id":7/)]);
    expect(await json('publish order.created {"id":7} --id seven')).toMatchObject({ offset: 2 });
    expect(await tail.end('SIGINT')).toEqual(CLEAN);

    expect(await json(`dead-letters redrive ${dispatchers[0].name} --all`)).toMatchObject({ state: 'done' });
    await program.printed(/mailed 1/);
    expect((await mmmq('status')).output).toMatch(/^No problems\./);
    expect((await json('audit')).items).toMatchObject([{ act: 'dead-letters.redrive', result: 'ok' }]);
    expect(await program.end()).toEqual(CLEAN);
  });

  it('shows a stopped application, and stores what waits for its start', async () => {
    const { place, env, mmmq, json, program } = await application({ rejects: [1, 2] });
    await program.end();
    const [listener] = (await json('dispatchers list')).items;
    expect(listener).toMatchObject({ stopped: true, lag: 0, settings: { patterns: ['order.*'] } });
    expect((await json('schedules list')).items).toMatchObject([{ name: 'nightly' }]);
    expect((await json(`dead-letters list ${listener.name}`)).items).toHaveLength(2);
    await json('publish order.created {"id":8}');
    await json('publish order.created {"id":9} --delay 1h --id later');
    expect((await json('delayed list')).items).toMatchObject([{ id: 'later' }]);

    const status = await mmmq('status');
    expect([status.code, status.output]).toEqual([1, expect.stringContaining('1 message waiting')]);
    const discard = await json(`dead-letters discard ${listener.name} --offset 1 --reason test --yes --no-wait`);
    expect(discard).toMatchObject({ waitsForApplication: true });
    const replay = await json(`replay ${listener.name} order.created --no-wait`);
    const cancel = await mmmq(`jobs cancel ${replay.id}`);
    expect(cancel).toMatchObject({ code: 3, errors: expect.stringContaining('the cancellation is recorded') });
    const redrive = await mmmq(`dead-letters redrive ${listener.name} --offset 0`);
    expect([redrive.code, redrive.output]).toEqual([1, expect.stringContaining('It waits for the application')]);

    const [, suggested = ''] = /"mmmq (.*)"/.exec(redrive.output) ?? [];
    const waiting = follow(
      suggested.split(' ').map((word) => word.replaceAll("'", '')),
      env,
    );
    await until(() => waiting.errors.includes('the application is not running'));
    const restarted = await eventsShop(place);
    await Promise.all([restarted.printed(/mailed 1/), restarted.printed(/mailed 8/)]);
    expect(await waiting.ended()).toEqual(CLEAN);
    expect(await json(`jobs wait ${discard.id}`)).toMatchObject({ state: 'done', delivered: 1 });
    expect(await json(`jobs show ${replay.id}`)).toMatchObject({ state: 'cancelled', delivered: 0 });
    expect(restarted.output).not.toMatch(/mailed [29]/);
  });

  it('removes the expired jobs of a stopped application', async () => {
    const { place, flags, env } = await newTarget();
    await (await shop({ ...place, fails: ['a', 'b'], removeOnFail: { age: 3_600 }, clockBehindMs: 7_200_000 })).end();
    for (const line of ['Removed 2 finished jobs.', 'Removed 0 finished jobs.']) {
      const result = await run(['retention', 'run', ...flags], env);
      expect(result).toEqual({ code: 0, output: expect.stringContaining(line), errors: '' });
    }
  });

  it('keeps one console open from jobs only to events and jobs, and through a crash', async () => {
    const { place, flags } = await newTarget();
    await (await shop({ ...place, fails: ['a'] })).end();
    const { call, program } = await openConsole(flags);
    expect(await call('session')).toMatchObject({ hasOnlyQueues: true });
    await untilProblems(call, ['failed-jobs']);

    const running = await eventsShop({ ...place, rejects: [1], hasJobs: true });
    const expectBoth = async () => {
      await untilProblems(call, ['dead-letters', 'failed-jobs']);
      expect(await call('topics/order.created')).toMatchObject({ next: 2 });
      expect(await call('dispatchers')).toMatchObject({ items: [{ settings: { patterns: ['order.*'] } }] });
      expect(await call('schedules')).toMatchObject({ items: [{ name: 'nightly' }] });
      expect(await call('queues/all-schedulers?limit=2')).toMatchObject({
        items: [
          { queue: 'backup', id: 'full' },
          { queue: 'mail', id: 'digest' },
        ],
        next: '2',
      });
      expect(await call('queues/all-schedulers?cursor=2')).toMatchObject({ items: [{ id: 'yearly' }], next: null });
    };
    await expectBoth();
    expect(await call('session')).toMatchObject({ hasOnlyQueues: false });
    await running.end('SIGKILL');
    await expectBoth();
    expect(await program.end('SIGINT')).toEqual(CLEAN);
  });
}
