// Adds old job ids after a gap, in a process without a worker. It must run unchanged on every later version.
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

const settings = JSON.parse(process.env.SETTINGS);
const { root, otherRoot = root, store, step, retention, agoMs = 0 } = settings;
// This comes before the imports, because a process that starts on that day sees no jump of the clock.
const realNow = Date.now;
Date.now = () => realNow() - agoMs;
const { FlowProducer, Queue, Worker } = await import('bullmq');
const { default: pg } = await import('pg');
const { inTransaction, mmmqConnection } = await import(`${root}/jobs/bullmq/index.js`);
const { pgTransaction } = await import(`${root}/index.js`);

const connection = mmmqConnection({ ...store, ...retention });
const queue = new Queue('daily', { connection });

const ADDS = {
  plain: (jobId) => queue.add('import', {}, { jobId }),
  async flow(jobId) {
    const flows = new FlowProducer({ connection });
    await flows.add({ name: 'import', queueName: 'daily', opts: { jobId } });
    await flows.close();
  },
  // This process owns a directory, so the other one sends its add here.
  async otherProcess() {
    const env = {
      ...process.env,
      SETTINGS: JSON.stringify({ ...settings, root: otherRoot, step: 'addAsOtherProcess' }),
    };
    await promisify(execFile)(process.execPath, [import.meta.filename], { env });
  },
  ...(store.postgres && {
    async transaction(jobId) {
      const client = new pg.Client({ connectionString: store.postgres.url });
      await client.connect();
      await client.query('BEGIN');
      await inTransaction(queue, pgTransaction(client)).add('import', {}, { jobId });
      await client.query('COMMIT');
      await client.end();
    },
  }),
};

const STEPS = {
  async run() {
    const worker = new Worker('daily', async () => {}, { connection });
    for (const jobId of Object.keys(ADDS)) {
      const job = await ADDS.plain(jobId);
      while (!(await job.isCompleted())) await sleep(10);
    }
    await worker.close();
  },
  async startWorker() {
    const worker = new Worker('daily', async () => {}, { connection });
    await worker.waitUntilReady();
    // The first sweep of a process comes a second after its start. After a gap, it may remove nothing.
    while (settings.awaitsSweep && (await queue.getCompletedCount()) > 0) await sleep(10);
    await worker.close();
  },
  async addAgain() {
    for (const [jobId, add] of Object.entries(ADDS)) await add(jobId);
    const waiting = await queue.getWaiting();
    console.log(`waiting: ${JSON.stringify(waiting.map(({ id }) => id).sort())}`);
  },
  addAsOtherProcess: () => ADDS.plain('otherProcess'),
};

await STEPS[step]();
await queue.close();
