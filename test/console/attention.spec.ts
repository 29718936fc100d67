import { deepStrictEqual } from 'node:assert';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it } from '@jest/globals';
import { type Browser, chromium, type Locator } from 'playwright-core';
import type { QueueDetail } from '../../src/admin-api/index.js';
import { NodeProcess } from '../support/node-process.js';
import { until } from '../support/until.js';
import { ESCAPES, ESCAPES_SHOWN, MARKUP } from './busy-broker.js';
import { ConsoleBroker } from './console-broker.js';
import { ConsoleTab } from './console-tab.js';
import { findChromium } from './find-chromium.mjs';

const MAILBOX = 'the mailbox of * is full';

let broker: ConsoleBroker;
let browser: Browser;
let application: NodeProcess;
let tab: ConsoleTab;

const queueOf = (queue: string): Promise<QueueDetail> => broker.call('GET', `queues/detail?queue=${queue}`);
const link = (name: string | RegExp): Locator => tab.page.getByRole('main').getByRole('link', { name, exact: true });
const inSideBar = (name: string): Locator =>
  tab.page.getByRole('navigation', { name: 'Main' }).getByRole('link', { name, exact: true });

beforeAll(async () => {
  broker = await ConsoleBroker.create({ broker: { queues: { 'max-jobs': 12_000 } } });
  [browser] = await Promise.all([chromium.launch({ executablePath: findChromium() }), broker.start()]);
  const env = { SETTINGS: JSON.stringify({ connection: { url: broker.url }, markup: MARKUP + ESCAPES }) };
  application = new NodeProcess(join(import.meta.dirname, 'failures.program.mjs'), { cwd: import.meta.dirname, env });
  tab = await ConsoleTab.open(browser, broker.origin);
  await application.printed(/ready/);
});

afterEach(() => deepStrictEqual([...tab.takeProblems(), application.errors], ['']));

afterAll(async () => {
  await Promise.all([browser?.close(), application?.end('SIGKILL')]);
  await broker?.remove();
});

// The tests that change nothing come first.
it('shows what needs attention in the side bar, and leads to where it is fixed', async () => {
  await inSideBar('Queues 10.2K failed ! 1 queue without a worker, store near its limit').waitFor();
  await tab.audit('attention overview');
  await link(/^No worker Queue reports has 2 waiting jobs/).click();
  await tab.sees('No worker is connected');
  await tab.audit('attention no worker');

  await tab.go('#/queues');
  await link(/^Job limit/).waitFor();
  await tab.audit('attention queues');
  await link(/^Job limit The store has 10,2\d\d jobs, and its limit is 12,000/).click();
  await tab.heading('webhooks').waitFor();
  await tab.sees('Remove finished jobs, or raise maxJobs');
});

it('groups failed jobs by error, and lists the jobs of one', async () => {
  await tab.go('#/');
  await link(/^Failed jobs Queue mail has 10 failed jobs/).click();
  await tab.sees('5 jobs', tab.row(MAILBOX));
  await tab.sees('the mailbox of user4@example.com is full', tab.row(MAILBOX));
  await tab.sees(ESCAPES_SHOWN, tab.row('injected'));
  expect(await tab.page.locator('#injected, main img, main script').count()).toBe(0);
  await tab.audit('attention errors');

  await link('connect ECONNREFUSED *').click();
  await tab.button('Retry all that match').waitFor();
  expect(await link(/^Job /).count()).toBe(3);
  await tab.audit('attention jobs of an error');
  await link('Any error').click();
  await until(async () => (await link(/^Job /).count()) === 10);
  await link('Group by error').click();
  await tab.row('injected').locator('.row-link').click();
  await until(async () => (await link(/^Job /).count()) === 1);
});

it('retries the jobs of one error, and no other', async () => {
  await tab.go('#/queues/errors?queue=mail');
  await tab.button('Retry all', tab.row(MAILBOX)).click();
  await tab.heading('Retry 5 jobs?').waitFor();
  await tab.sees(MAILBOX, tab.dialog);
  await tab.audit('attention retry');
  await tab.confirm('Retry 5 jobs');
  await tab.sawToast('Retried 5 jobs.');
  await tab.row(MAILBOX).waitFor({ state: 'detached' });
  await until(async () => (await queueOf('mail')).counts.completed === 5);
  expect((await queueOf('mail')).counts.failed).toBe(5);
});

it('says that only the newest jobs are grouped, and how many are left if the retry is stopped', async () => {
  await tab.go('#/queues/errors?queue=webhooks');
  await tab.sees(/Only the newest [\d,]+ of 10,200 failed jobs/);
  await tab.audit('attention many errors');
  await tab.button('Retry all', tab.row('HTTP 503')).click();
  await tab.heading('Retry 10,200 jobs?').waitFor();
  const closed = tab.page.getByRole('dialog').waitFor({ state: 'detached' });
  await tab.page.route(/queues\/retry/, (route) => closed.then(() => route.continue()), { times: 1 });
  await tab.button('Retry 10,200 jobs').click();
  await tab.button('Cancel', tab.dialog).click();
  await tab.sawToast('left.');
  const { waiting, failed } = (await queueOf('webhooks')).counts;
  await tab.sawToast(
    `Retried ${waiting.toLocaleString('en-US')} jobs. About ${failed.toLocaleString('en-US')} jobs left.`,
  );

  await tab.button('Retry all', tab.row('HTTP 503')).click();
  await tab.confirm(`Retry ${failed.toLocaleString('en-US')} jobs`);
  await tab.sees('No failed jobs');
  expect((await queueOf('webhooks')).counts).toMatchObject({ waiting: 10_200, failed: 0 });
});
