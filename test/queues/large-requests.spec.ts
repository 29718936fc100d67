import { once } from 'node:events';
import { connect } from 'node:net';
import { join, resolve } from 'node:path';
import { PassThrough, Writable } from 'node:stream';
import { describe, expect, it } from '@jest/globals';
import { Queue } from 'bullmq';
import { mmmqConnection } from '../../src/jobs/bullmq/index.js';
import { WaitEnd } from '../../src/foundation/common/async/index.js';
import { writeFrame } from '../../src/foundation/common/socket/index.js';
import { serveFrames } from '../../src/jobs/queues/protocol/index.js';
import {
  MemoryBudget,
  REQUEST_MEMORY,
  Reservation,
  UPLOAD_MEMORY,
} from '../../src/jobs/queues/protocol/memory-budget.js';
import { brokerProcesses } from '../support/broker-process.js';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';
import { directoryQueues } from './support/directory-queues.js';
import { largeRequestTests, MIB, SMALL_HEAP, textOf, times } from './support/large-requests.js';
import { Loopback } from './support/loopback.js';
import { releasedBullmq } from './support/released-source.js';

const opened = directoryQueues();
const [brokers, newProcess, newDirectory] = [brokerProcesses(), nodeProcesses(), temporaryDirectories()];

function watch(program: NodeProcess): () => boolean {
  let isAlive = true;
  void program.ended().then(() => (isAlive = false));
  // An owner outlives its thread.
  return () => isAlive && !program.errors.includes('out of memory');
}

const startBroker = (cwd: string) => brokers.start({ cwd, env: { MMMQ_ADMIN_PORT: '0' }, nodeArguments: SMALL_HEAP });

describe("a directory's owner with a heap of 256 MB", () => {
  const newPlace = async () => {
    const dir = await newDirectory();
    const start = async () => {
      const options = { cwd: process.cwd(), arguments: [dir], nodeArguments: SMALL_HEAP };
      const owner = newProcess(resolve('test/queues/support/owner.program.mjs'), options);
      await owner.printed(/ready/);
      return { at: () => ({ dir, serve: false }), isAlive: watch(owner) };
    };
    return { direct: { dir }, start };
  };
  largeRequestTests(newPlace, opened);

  it('accepts adds that exceed its heap together', async () => {
    const { at, isAlive } = await (await newPlace()).start();
    const queues = times(24, () => opened.keep(new Queue('mail', { connection: mmmqConnection(at()) })));
    await Promise.all(queues.map((queue) => queue.count()));
    const large = textOf(8_000_000);
    await Promise.all(queues.map((queue) => queue.add('large', large)));
    expect([await queues[0].count(), isAlive()]).toEqual([24, true]);
  });
});

describe('a broker with a heap of 256 MB', () => {
  largeRequestTests(async () => {
    const cwd = await newDirectory();
    const start = async () => {
      const broker = await startBroker(cwd);
      return { at: (n: number) => ({ url: broker.url, retryForMs: 60_000 + n }), isAlive: watch(broker) };
    };
    return { direct: { dir: join(cwd, 'data') }, start };
  }, opened);

  it('gives a released client all jobs, and a clear refusal for what it cannot read in pages', async () => {
    const dir = await newDirectory();
    const [{ url }, library] = await Promise.all([startBroker(dir), releasedBullmq('980e7da0')]);
    const queue = opened.keep(new Queue('mail', { connection: mmmqConnection({ url }) }));
    const [job] = await Promise.all(times(20, () => queue.add('large', textOf(MIB))));
    await Promise.all(times(20, () => job.log(textOf(MIB))));
    const options = { cwd: process.cwd(), arguments: [library, url, job.id] };
    const reader = newProcess(resolve('test/queues/support/released-reader.program.mjs'), options);
    await reader.ended();
    expect(reader.errors + reader.output).toMatch(
      /^jobs 20\nlogs MMMQ_QUEUE_LIMIT .*read less at once.*\nadd MMMQ_QUEUE_LIMIT .*smaller jobs or bulks/,
    );
  });

  it('bounds the plain routes and the admin API, also beside a client that does not read', async () => {
    const cwd = await newDirectory();
    const limits = { maxDataBytes: 64 * MIB };
    const seeding = new Queue('mail', { connection: mmmqConnection({ dir: join(cwd, 'data'), limits }) });
    await seeding.add('huge', textOf(40 * MIB));
    await seeding.add('large', textOf(8 * MIB - 100));
    await seeding.close();
    const broker = await startBroker(cwd);
    const [mail, admin] = [`${broker.url}/queues/mail`, `${await broker.adminUrl()}/admin/v1/queues`];
    const send = async (url: string, body?: string): Promise<[number, string]> => {
      const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
      for (;;) {
        const response = await fetch(url, body === undefined ? {} : post);
        const text = await response.text();
        if (response.status !== 429) return [response.status, text.length > MIB ? text.slice(0, 1_000) : text];
      }
    };
    const remedy = expect.stringContaining('--max-old-space-size');

    expect(await send(`${mail}/jobs/1`)).toEqual([422, remedy]);
    expect(await send(`${mail}/jobs`, `{"name":"x","data":"${textOf(40 * MIB)}"}`)).toEqual([413, remedy]);
    expect(await send(`${mail}/jobs`, `{"name":"x","data":[${'{},'.repeat(2_500_000)}0]}`)).toEqual([413, remedy]);
    expect(JSON.parse((await send(`${admin}/jobs?queue=mail`))[1]).items).toMatchObject([
      { id: '1', name: 'too large' },
      { id: '2', name: 'large' },
    ]);

    const idle = connect(Number(new URL(mail).port), '127.0.0.1').on('error', () => undefined);
    opened.keep({ close: async () => idle.destroy() });
    idle.write('GET /queues/mail/jobs/2 HTTP/1.1\r\nHost: localhost\r\n\r\n');
    await once(idle, 'readable');
    const urls = times(24, (n) => (n % 2 === 0 ? `${mail}/jobs/2` : `${admin}/job?queue=mail&id=2`));
    expect((await Promise.all(urls.map((url) => send(url)))).map(([status]) => status)).toEqual(times(24, () => 200));

    expect(await send(`${mail}/take`, '{}')).toEqual([200, expect.stringContaining('"id":"2"')]);
    expect(JSON.parse((await send(`${admin}/job?queue=mail&id=1`))[1])).toMatchObject({
      state: 'failed',
      failedReason: remedy,
    });
  });
});

describe('the memory of requests', () => {
  it('goes to large requests in order, and lets small ones pass', async () => {
    const budget = new MemoryBudget(16 * MIB);
    const [first, second, third, small] = times(4, () => new Reservation(budget));
    const order: string[] = [];
    expect(first.tryUse(10 * MIB)).toBe(true);
    const waits = [
      second.reserve(10 * MIB).then(() => order.push('second')),
      third.reserve(MIB).then(() => order.push('third')),
    ];
    expect([small.tryUse(1_000), budget.heldBytes]).toEqual([true, 10 * MIB + 1_000]);
    first.release();
    await Promise.all(waits);
    for (const each of [second, third, small]) each.release();
    expect([order, budget.heldBytes]).toEqual([['second', 'third'], 0]);
  });

  it('is released when a client leaves in the middle of a long frame, or without reading its response', async () => {
    const net = await Loopback.open();
    opened.keep({ close: () => net.stop() });
    const job = { name: 'x', options: {}, data: JSON.stringify(textOf(MIB)), timestamp: 1, delay: 0, priority: 0 };
    await net.local()('addJobs', 'bull:q', [job] as never);
    const input = new PassThrough();
    // It takes the greeting, and nothing after it.
    const output = new Writable({ write: (chunk: Buffer, _, done) => void (chunk.length < MIB && done()) });
    serveFrames({ input, output, server: () => net.server, end: new WaitEnd(), greeting: '' });
    const calls = [[1, 'getJobs', 'bull:q', [['1']]]];
    writeFrame(input, 1, JSON.stringify({ protocol: 1, kind: 'calls', client: 'some-client', calls }));
    // The header of a frame of 1 MiB.
    input.write(Buffer.from('0010000000000002', 'hex'));
    await until(() => output.writableLength > MIB);
    expect([REQUEST_MEMORY.heldBytes > MIB, UPLOAD_MEMORY.heldBytes]).toEqual([true, MIB]);
    await once(output.destroy(), 'close');
    expect([REQUEST_MEMORY.heldBytes, UPLOAD_MEMORY.heldBytes]).toEqual([0, 0]);
  });

  it('gives a worker the job that it has claimed, once there is memory for it', async () => {
    const net = await Loopback.open();
    opened.keep({ close: () => net.stop() });
    const job = { name: 'x', options: {}, data: JSON.stringify(textOf(MIB)), timestamp: 1, delay: 0, priority: 0 };
    await net.local()('addJobs', 'bull:q', [job, job] as never);
    const other = new Reservation();
    opened.keep({ close: async () => other.release() });
    other.set((REQUEST_MEMORY.maxBytes * 8) / 7 - MIB);
    // The first request gives up waiting. Its repeat must not claim the second job.
    net.network = (request, deliver) =>
      deliver().then((response) => (request.includes('"take"') && other.release(), response));
    const taken = await net.worker()('take', 'bull:q', { token: 't', lockMs: 60_000 } as never);
    expect(taken.job).toMatchObject({ id: '1', attemptsStarted: 1 });
    expect(await net.local()('count', 'bull:q', ['active', 'waiting'])).toEqual([1, 1]);
    expect(REQUEST_MEMORY.heldBytes).toBe(0);
  });
});
