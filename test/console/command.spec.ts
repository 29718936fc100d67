import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { chromium } from 'playwright-core';
import { install, link, pack } from '../package/installed-package.js';
import { shops } from '../support/shop.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { ConsoleTab } from './console-tab.js';
import { findChromium } from './find-chromium.mjs';

const browser = await chromium.launch({ executablePath: findChromium() });
afterAll(() => browser.close());
const newDirectory = temporaryDirectories();
const { shop, eventsShop, openConsole } = shops();

it('a developer follows the link of mmmq console, and retries a failed job', async () => {
  const application = await newDirectory();
  const dir = join(application, 'data');
  await install(await pack(application), application, { optionalPeers: false });
  await link(application, 'bullmq');
  const cli = join(application, 'node_modules/mmmq/dist/cli/main.js');
  const running = await shop({ dir, fails: ['to-ann', 'to-bob'] });
  const first = await openConsole([dir], cli);

  const tab = await ConsoleTab.open(browser, first.url);
  const { page } = tab;
  await tab.heading('Sign in').waitFor();
  tab.takeProblems(/status of 401/);
  const sent: string[] = [];
  page.on('request', (request) => sent.push(`${request.url().split('#')[0]} ${request.headers()['referer']}`));
  await page.goto('about:blank');
  await page.goto(first.link);
  await tab.sees('Queue mail has 2 failed jobs');
  expect(page.url()).toBe(`${first.url}/console/#/`);
  const sections = await page.getByRole('navigation', { name: 'Main' }).getByRole('link').allInnerTexts();
  expect(sections.map((text) => text.split(/\s/)[0])).toEqual(['Overview', 'Scheduled', 'Queues']);
  await tab.audit('mmmq console');

  await page.getByRole('combobox', { name: 'Search' }).fill('mai');
  await page.getByRole('option', { name: 'mail' }).click();
  await page.getByRole('link', { name: 'Failed 2' }).click();
  await tab.button('Retry', tab.row('to-bob')).click();
  await tab.sawToast('Retried job to-bob.');
  await running.printed(/sent to-bob/);

  await running.end();
  await page.reload();
  await tab.button('Retry', tab.row('to-ann')).click();
  await tab.sawToast('Retried job to-ann.');
  await (await shop({ kind: 'LocalModule', dir })).printed(/sent to-ann/);
  await page.getByRole('link', { name: 'Completed 2' }).waitFor();
  await tab.go('#/topics');
  await tab.heading('Page not found').waitFor();
  expect([sent.filter((text) => text.includes(first.token)), tab.takeProblems()]).toEqual([[], []]);

  await first.program.end();
  const second = await openConsole([dir, '--port', new URL(first.url).port], cli);
  await tab.heading('Sign in').waitFor();
  await page.goto(second.link);
  await tab.heading('Overview').waitFor();
  expect(page.url()).toBe(`${first.url}/console/#/`);
  await tab.button('Sign out').click();
  await page.reload();
  await tab.heading('Sign in').waitFor();
}, 180_000);

it('a developer redrives a dead letter of a running application, and one of a stopped application', async () => {
  const dir = await newDirectory();
  const running = await eventsShop({ dir, rejects: [1, 2], hasJobs: true });
  const opened = await openConsole([dir]);
  const tab = await ConsoleTab.open(browser, opened.url);
  const { page } = tab;
  await tab.heading('Sign in').waitFor();
  tab.takeProblems(/status of 401/);
  await page.goto(opened.link);

  await page.getByRole('link', { name: /has 2 open dead letters/ }).click();
  await tab.button('Redrive', tab.row('order.created@0')).click();
  await tab.sawToast('Redriving 1 dead letter.');
  await running.printed(/mailed 1/);
  await tab.sees(/^1 open$/);

  await tab.go('#/scheduled/schedules');
  await tab.row('nightly').waitFor();
  await page.getByRole('link', { name: 'Job schedulers' }).click();
  await tab.sees('0 6 * * *', tab.row('digest'));
  await tab.audit('job schedulers');

  await running.end();
  await tab.go('#/dispatchers');
  await tab.sees('Stopped', tab.row('local'));
  await tab.go('#/');
  await page.getByRole('link', { name: /has 1 open dead letter/ }).click();
  await tab.button('Redrive', tab.row('order.created@1')).click();
  await tab.sawToast('The redrive of 1 dead letter waits for the application to start.');
  await tab.go('#/activity');
  await tab.sees(/the application is not running/);
  await (await eventsShop({ dir })).printed(/mailed 2/);
  await tab.go('#/');
  await tab.sees('No problems.');
  expect(tab.takeProblems()).toEqual([]);
}, 180_000);
