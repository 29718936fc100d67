import { fileURLToPath } from 'node:url';
import { describe, expect, it, jest } from '@jest/globals';
import { untilTrue } from '../support/until.js';
import { MemoryQueues } from './support/memory-queues.js';

const PROCESSOR = fileURLToPath(new URL('support/sandboxed.processor.cjs', import.meta.url));
const memory = new MemoryQueues('real');

describe.each([
  ['a child process', false],
  ['a worker thread', true],
])('a processor in %s', (_place, useWorkerThreads) => {
  /** On a busy machine, a sandbox can take longer to start than it gets to react to an abort. */
  async function withStartedSandbox() {
    const [queue, events] = [memory.queue(), await memory.events()];
    const jobTimeoutMs = ({ data }) => (data.waits ? 50 : undefined);
    const worker = memory.worker(PROCESSOR, { useWorkerThreads, jobTimeoutMs });
    await (await queue.add('job', {})).waitUntilFinished(events);
    return { queue, events, worker };
  }

  it('fails only the job that ends it, and stores what the next one reports', async () => {
    const [queue, events] = [memory.queue(), await memory.events()];
    const fatal = await queue.add('job', { exits: true });
    const next = await queue.add('job', {}, { jobId: 'next' });
    memory.worker(PROCESSOR, { useWorkerThreads });

    await expect(fatal.waitUntilFinished(events)).rejects.toThrow('Unexpected exit code: 1');
    const { pid, isMainThread } = await next.waitUntilFinished(events);

    expect([pid === process.pid, isMainThread]).toEqual([useWorkerThreads, !useWorkerThreads]);
    expect(await queue.getJob('next')).toMatchObject({ progress: 50, data: { isUpdated: true } });
    expect(await queue.getJobLogs('next')).toEqual({ logs: ['halfway'], count: 1 });
  });

  it('gets the abort of a timeout', async () => {
    const { queue, events, worker } = await withStartedSandbox();
    const job = await queue.add('job', { waits: true });
    await expect(job.waitUntilFinished(events)).rejects.toThrow('did not finish within 50 ms');
    await untilTrue(async () => (await queue.getJobLogs(job.id)).logs[0] === 'aborted');
    await worker.close();
  });

  it.each(['jobTimeoutMs', 'shutdownTimeoutMs'])('is ended if it ignores the abort of %s', async (option) => {
    const queue = memory.queue();
    await queue.add('job', { spins: true });
    const worker = memory.worker(PROCESSOR, { useWorkerThreads, [option]: option === 'jobTimeoutMs' ? 1_500 : 0 });
    const sandboxes = () => Object.values(worker['childPool'].retained);
    await untilTrue(() => sandboxes().length === 1);
    const [sandbox] = sandboxes();
    const kill = jest.spyOn(sandbox, 'kill');
    if (option === 'shutdownTimeoutMs') void worker.close();

    await untilTrue(() => sandbox.hasProcessExited());

    // BullMQ's own `close` sends SIGTERM, which a busy sandbox ignores for 30 seconds.
    expect(kill.mock.calls.map(([signal]) => signal)).toContain('SIGKILL');
    await worker.close();
  });

  it('keeps a sandbox that has reacted to the abort, and runs the next job in it', async () => {
    const { queue, events, worker } = await withStartedSandbox();
    const job = await queue.add('job', { waits: true });
    await expect(job.waitUntilFinished(events)).rejects.toThrow('did not finish within 50 ms');
    await untilTrue(() => worker['childPool'].getAllFree().length === 1);
    const slow = await queue.add('job', { sleepsMs: 1_500 });
    await expect(slow.waitUntilFinished(events)).resolves.toBe('slept');
  });
});
