// A short process that adds the same job id on each day. It must run unchanged on every later version.
import { setTimeout as sleep } from 'node:timers/promises';

const { root, stores, agoMs, ownOptions } = JSON.parse(process.env.SETTINGS);
// This comes before the imports, because a process that starts on that day sees no jump of the clock.
const realNow = Date.now;
Date.now = () => realNow() - agoMs;
const { Queue, Worker } = await import('bullmq');
const { mmmqConnection } = await import(`${root}/jobs/bullmq/index.js`);

async function runDay(store) {
  const connection = mmmqConnection({ ...store, removeOnComplete: { age: 3600 } });
  const queue = new Queue('daily', { connection });
  let imports = 0;
  const worker = new Worker('daily', async ({ name }) => void (name === 'import' && (imports += 1)), { connection });
  async function run(name, options) {
    const job = await queue.add(name, {}, options);
    while (!(await job.isCompleted())) await sleep(10);
  }
  // The end of a job removes the expired ones, so the program need not wait for a sweep.
  await run('prepare');
  await run('import', { jobId: 'import', ...ownOptions });
  await run('import', { jobId: 'import' });
  const kept = await queue.getCompletedCount();
  await worker.close();
  await queue.close();
  return { imports, kept };
}

console.log(`results: ${JSON.stringify(await Promise.all(stores.map(runDay)))}`);
