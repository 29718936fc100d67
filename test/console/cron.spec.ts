import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { type Browser, chromium } from 'playwright-core';
import { nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { ScriptedCommand } from '../support/scripted-shell.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { untilTrue } from '../support/until.js';
import { ConsoleTab } from './console-tab.js';
import { findChromium } from './find-chromium.mjs';

const TIMEOUT_MS = 180_000;

const newDirectory = temporaryDirectories();
const start = nodeProcesses();
let browser: Browser;
let postgres: PostgresServer;

beforeAll(async () => {
  postgres = await PostgresServer.start();
  browser = await chromium.launch({ executablePath: findChromium() });
});
afterAll(() => Promise.all([browser?.close(), postgres?.stop()]));

it.each([
  ['a directory', '--dir'],
  ['PostgreSQL', '--database'],
])(
  'on %s, an operator frees a hung cron method, and makes up for its failures with one run',
  async (_where, flag) => {
    const cwd = await newDirectory();
    const store = flag === '--dir' ? join(cwd, 'data') : await postgres.createDatabase();
    const application = start(join(import.meta.dirname, 'cron.program.mjs'), { cwd, env: { STORE: store } });
    const [, url] = await application.printed(/ready at (\S+)\n/);
    const tab = await ConsoleTab.open(browser, url);
    // An audit is slow, and the screens do not depend on the store.
    const audit = async (name: string) => flag === '--dir' && tab.audit(name);
    /** As another node of the store. */
    const mmmq = (words: string) => new ScriptedCommand([...words.split(' '), flag, store], { env: {} }).end;
    const runs = () => readFileSync(join(cwd, 'runs'), { encoding: 'utf8', flag: 'a+' }).split('\n').slice(0, -1);
    const behave = (behaviour: string) => writeFileSync(join(cwd, 'behaviour'), behaviour);
    const run = async (behaviour: string) => {
      const before = runs().length;
      behave(behaviour);
      await new ScriptedCommand(['schedules', 'run', 'digest'], { env: { MMMQ_ADMIN_URL: url } }).end;
      await untilTrue(() => runs().length > before);
    };

    await run('succeed');
    await run('hang');
    await tab.sees('Schedule digest has been running since');
    expect(await mmmq('status')).toMatchObject({
      code: 1,
      output: expect.stringContaining('schedules abandon digest'),
    });
    expect((await mmmq('schedules list')).output).toMatch(
      new RegExp(`running since \\S+ in process ${application.pid}`),
    );
    expect(await (await fetch(`${url}/metrics`)).text()).toMatch(
      /^mmmq_cron_overdue_seconds{schedule="digest"} [0.]*[1-9]/m,
    );

    await tab.go('#/scheduled');
    await tab.sees(new RegExp(`^Running.*process ${application.pid} on`), tab.row('digest'));
    await audit('hung cron method');
    await tab.button('Abandon', tab.row('digest')).click();
    await audit('abandon a run');
    await tab.confirm('Abandon run');
    await tab.sees('an operator has abandoned the run');

    await run('fail');
    await run('fail');
    await tab.go('#/');
    await tab.sees('digest has 3 open dead letters');
    behave('succeed');
    await tab.go('#/dead-letters/digest');
    await tab.button('Redrive all').click();
    await tab.confirm('Redrive 3 dead letters');
    await tab.go('#/');
    await tab.sees('none to review');

    await run('fail');
    await tab.sees('digest has 1 open dead letter');
    await run('succeed');
    await tab.sees('none to review');
    expect(tab.takeProblems()).toEqual([]);
    await tab.page.close();

    await run('hang');
    const ended = application.end();
    await application.printed(/the shutdown waits for the run of digest/);
    expect((await mmmq('schedules abandon digest --yes')).output).toContain('Abandoned the run of digest');
    await ended;
    expect(runs()).toEqual(['succeed', 'hang', 'fail', 'fail', 'succeed', 'fail', 'succeed', 'hang']);
  },
  TIMEOUT_MS,
);
