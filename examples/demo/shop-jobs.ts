import { randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { FlowProducer, type Job, Queue, Worker } from 'bullmq';
import { allowRemoteCancel, mmmqConnection } from 'mmmq/bullmq';

const TICK_MS = 500;
const TICKS_PER_REPORT = 120;
const REGIONS = ['eu', 'us', 'asia'];
const PAGES = 40;

/** One mail in five succeeds only at its second attempt. One in 25 fails until an operator retries it. */
async function sendEmail(job: Job<{ order: number; to: string }>): Promise<object> {
  const { order, to } = job.data;
  await job.log(`connecting to the mail server for ${to}`);
  await setTimeout(randomInt(100, 600));
  if (order % 25 === 3 && job.attemptsMade < 3) throw new Error(`the mailbox ${to} is full`);
  if (order % 5 === 1 && job.attemptsMade === 0) throw new Error('the mail server timed out');
  return { accepted: [to] };
}

/** Takes long enough to watch its progress, or to cancel it. */
async function renderReport(job: Job, signal: AbortSignal): Promise<object> {
  if (job.name === 'sales-report') return { sections: Object.values(await job.getChildrenValues()) };
  for (let page = 1; page <= PAGES; page += 1) {
    await setTimeout(TICK_MS, undefined, { signal });
    await job.updateProgress(Math.round((page / PAGES) * 100));
    if (page % 10 === 0) await job.log(`rendered ${page} of ${PAGES} pages`);
  }
  return { pages: PAGES };
}

/** Adds and works the shop's BullMQ jobs, in the broker's data directory, until it is stopped. */
export async function runJobs(dataDir: string, stop: AbortSignal): Promise<never> {
  const connection = mmmqConnection({ dir: dataDir, removeOnComplete: 200, removeOnFail: 200 });
  const emails = new Queue('emails', {
    connection,
    defaultJobOptions: { attempts: 3, backoff: { type: 'exponential', delay: 1000 } },
  });
  const stock = new Queue('stock', { connection });
  const flows = new FlowProducer({ connection });
  const reporter = new Worker(
    'reports',
    (job, _token, signal) => renderReport(job, AbortSignal.any(signal ? [signal, stop] : [stop])),
    { connection, name: 'reporter', concurrency: 2 },
  );
  allowRemoteCancel(reporter);
  const workers = [
    reporter,
    new Worker('emails', sendEmail, { connection, name: 'mailer', concurrency: 4 }),
    new Worker('stock', async () => ({ items: randomInt(900, 1000) }), { connection, name: 'stock-keeper' }),
  ];
  try {
    await stock.upsertJobScheduler('count-stock', { every: 15_000 }, { data: { warehouse: 'Lisbon' } });
    for (let tick = 0; ; tick += 1) {
      if (tick % TICKS_PER_REPORT === 0) {
        const children = REGIONS.map((region) => ({ queueName: 'reports', name: 'region', data: { region } }));
        const report = { queueName: 'reports', name: 'sales-report', data: { regions: REGIONS }, children };
        await flows.add(report);
      }
      await emails.add('receipt', { order: tick, to: `customer-${randomInt(1, 60)}@example.com` });
      await setTimeout(TICK_MS, undefined, { signal: stop });
    }
  } finally {
    await Promise.all([...workers, emails, stock, flows].map((each) => each.close()));
  }
}
