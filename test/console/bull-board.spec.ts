import { deepStrictEqual } from 'node:assert';
import { createBullBoard } from '@bull-board/api';
import { BullMQAdapter } from '@bull-board/api/bullMQAdapter';
import { ExpressAdapter } from '@bull-board/express';
import { BullModule, getFlowProducerToken, getQueueToken, Processor, WorkerHost } from '@nestjs/bullmq';
import { afterAll, afterEach, beforeAll, expect, it } from '@jest/globals';
import type { INestApplication } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import type { FlowProducer, Job, Queue } from 'bullmq';
import { type Browser, chromium, type Page } from 'playwright-core';
import { mmmqConnection } from '../../src/jobs/bullmq/index.js';
import { untilTrue } from '../support/until.js';
import { findChromium } from './find-chromium.mjs';

@Processor('mail', { name: 'sender', metrics: { maxDataPoints: 60 } })
class MailProcessor extends WorkerHost {
  async process(job: Job): Promise<string> {
    await job.log('connecting to the mail server');
    if (job.name === 'bounced' && job.attemptsMade === 0) throw new Error('the mailbox is full');
    return 'sent';
  }
}

let app: INestApplication;
let queue: Queue;
let browser: Browser;
let page: Page;
let board: string;
const problems: string[] = [];

beforeAll(async () => {
  const module = await Test.createTestingModule({
    imports: [
      BullModule.forRoot({ connection: mmmqConnection({ memory: 'board' }) }),
      BullModule.registerQueue({ name: 'mail' }),
      BullModule.registerFlowProducer({ name: 'flows' }),
    ],
    providers: [MailProcessor],
  }).compile();
  app = module.createNestApplication({ logger: false });
  queue = app.get(getQueueToken('mail'));
  const serverAdapter = new ExpressAdapter().setBasePath('/queues');
  createBullBoard({ queues: [new BullMQAdapter(queue)], serverAdapter, options: { uiConfig: { showMetrics: true } } });
  app.use('/queues', serverAdapter.getRouter());
  await app.listen(0, '127.0.0.1');
  board = `${await app.getUrl()}/queues`;

  await queue.add('welcome', { to: 'ann@example.test' }, { jobId: 'ann' });
  await queue.add('bounced', { to: 'bob@example.test' }, { jobId: 'bob' });
  await queue.upsertJobScheduler('daily-digest', { every: 86_400_000, startDate: Date.now() + 86_400_000 });
  const child = { name: 'attachment', queueName: 'mail', opts: { delay: 86_400_000 } };
  const flow = { name: 'invoice', queueName: 'mail', opts: { jobId: 'cy' }, children: [child] };
  await app.get<FlowProducer>(getFlowProducerToken('flows')).add(flow);
  await untilTrue(async () => (await queue.getJobState('bob')) === 'failed');

  browser = await chromium.launch({ executablePath: findChromium() });
  page = await browser.newPage({ viewport: { width: 1360, height: 860 }, locale: 'en-US', reducedMotion: 'reduce' });
  page.setDefaultTimeout(60_000);
  await page.route(
    (url) => url.hostname !== '127.0.0.1',
    (route) => route.abort(),
  );
  page.on('pageerror', (error) => problems.push(error.message));
  page.on('response', (response) => {
    if (response.status() >= 400) problems.push(`${response.status()} ${new URL(response.url()).pathname}`);
  });
});
afterEach(() => deepStrictEqual(problems.splice(0), []));
afterAll(async () => {
  await browser?.close();
  await app.close();
});

const open = (path: string) => page.goto(`${board}${path}`);
const sees = (text: string | RegExp) => page.getByText(text).filter({ visible: true }).first().waitFor();
const press = (name: string) => page.getByRole('button', { name, exact: true }).first().click();
/** A job's buttons have no names. The first of a failed job retries it, and the last removes a job. */
const actionsOf = (name: string) =>
  page.getByRole('link', { name }).locator('xpath=following::ul[1]').getByRole('button');

it('lists a failed job with its error and log, retries it and removes it', async () => {
  await open('/queue/mail?status=failed');
  await sees('bounced');
  await sees('the mailbox is full');
  await page.getByText('Logs', { exact: true }).click();
  await sees('connecting to the mail server');

  await actionsOf('bounced').first().click();
  await press('Confirm');
  await untilTrue(async () => (await queue.getJobState('bob')) === 'completed');

  await open('/queue/mail?status=completed');
  await sees('welcome');
  await actionsOf('bounced').last().click();
  await page.getByRole('alertdialog').getByRole('button', { name: 'Clean' }).click();
  await page.getByText('bounced').waitFor({ state: 'detached' });
  expect((await queue.getCompleted()).map(({ id }) => id)).toEqual(['ann']);
});

it('shows the overview, metrics, workers, a flow and the schedulers', async () => {
  await open('/');
  await page.getByRole('main').getByRole('link', { name: 'mail' }).first().click();
  await sees('Throughput (jobs / min)');
  await press('Queue info');
  await sees('Global concurrency');
  await sees('Connected workers');
  expect(await (await page.request.get(`${board}/api/queues/mail/workers`)).text()).toContain('"sender"');

  await open('/queue/mail/cy');
  await sees('Job flow');
  await sees('attachment');

  await open('/job-schedulers');
  await sees('daily-digest');
});

it('describes the process in the dialog for Redis', async () => {
  await open('/');
  await page.getByRole('banner').getByRole('listitem').first().getByRole('button').click();
  await sees('mmmq (no Redis)');
});
