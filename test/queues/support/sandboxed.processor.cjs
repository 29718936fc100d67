const { once } = require('node:events');
const { setTimeout } = require('node:timers/promises');
const { isMainThread } = require('node:worker_threads');

module.exports = async (job, _token, signal) => {
  if (job.data.waits) {
    if (!signal.aborted) await once(signal, 'abort');
    return job.log('aborted');
  }
  if (job.data.sleepsMs) return setTimeout(job.data.sleepsMs, 'slept');
  while (job.data.spins) Math.random();
  if (job.data.exits) process.exit(1);
  await job.updateProgress(50);
  await job.log('halfway');
  await job.updateData({ isUpdated: true });
  return { pid: process.pid, isMainThread };
};
