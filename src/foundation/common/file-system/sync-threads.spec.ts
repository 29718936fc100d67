import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Worker } from 'node:worker_threads';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { temporaryDirectories } from '../../../../test/support/temporary-directory.js';
import { until } from '../../../../test/support/until.js';
import { nextTurn } from '../async/index.js';
import { SyncQueue } from './sync-queue.js';
import { MAX_THREAD_WRITE_BYTES, type SyncCall } from './sync-thread.js';
import { allowedThreads, SyncThreads } from './sync-threads.js';

const MIB = 2 ** 20;
const newDirectory = temporaryDirectories();
let path: string;
let fd: number;
let nowMs: number;
let threads: SyncThreads;

beforeEach(async () => {
  path = join(await newDirectory(), 'file');
  fd = openSync(path, 'w');
  nowMs = 0;
  threads = newThreads();
});

afterEach(() => {
  jest.useRealTimers();
  threads.endIdle();
  closeSync(fd);
});

function newThreads(allowed = () => 8, idleMs = 200_000): SyncThreads {
  return new SyncThreads(() => nowMs, allowed, idleMs);
}

const write = (text: string, position: number): SyncCall => ({
  name: 'write',
  fd,
  buffer: Buffer.from(text),
  position,
});

/** The calls in its pool never end. */
function queueWithHeldPool(poolSize = 1) {
  const pooled: SyncCall[] = [];
  const inPool = (call) => new Promise<number>(() => pooled.push(call));
  return { queue: new SyncQueue({ poolSize, threads, inPool, isForced: false, activeMs: () => 0 }), pooled };
}

/** The Worker of a new thread. */
async function startWorker(): Promise<Worker> {
  await threads.grow(threads.count + 1);
  const thread = threads.take();
  threads.release(thread);
  return thread['worker'];
}

describe('the start of sync threads', () => {
  /** @returns how many threads have started */
  async function load({ ms = 5_000, syncsPerSecond = 1_000, waitsOfTen = 10, maxThreads = 2 }): Promise<number> {
    for (let sync = 0; sync < (ms / 1_000) * syncsPerSecond; sync += 1) {
      nowMs += 1_000 / syncsPerSecond;
      threads.countSync(sync % 10 < waitsOfTen, maxThreads);
      await threads['starting'];
    }
    return threads.count;
  }

  it('follows a second of waiting syncs, one at a time, up to the limit', async () => {
    expect(await load({ ms: 1_100 })).toBe(1);
    expect(await load({})).toBe(2);
  });

  it.each([
    ['a burst', { ms: 900 }],
    ['a few syncs', { syncsPerSecond: 50 }],
    ['syncs that rarely wait', { waitsOfTen: 2 }],
  ])('does not follow %s', async (_, given) => {
    expect(await load(given)).toBe(0);
  });

  it('does not follow bursts with pauses between them', async () => {
    for (let burst = 0; burst < 10; burst += 1) {
      expect(await load({ ms: 200 })).toBe(0);
      nowMs += 1_000;
    }
  });

  it('stops at what the process can afford, and goes on when it can afford more', async () => {
    let allowed = 1;
    threads = newThreads(() => allowed);
    expect(await load({})).toBe(1);
    allowed = 2;
    expect(await load({})).toBe(2);
  });
});

describe('allowedThreads', () => {
  const limits = (files: string, space = 'unlimited'): string =>
    `Max data size    unlimited  unlimited  bytes\nMax open files   ${files}  ${files}  files\n` +
    `Max address space   ${space}  unlimited  bytes\n`;
  const host = { totalBytes: 1024 * MIB, residentBytes: 100 * MIB, limits: limits('1024'), versions: {} };

  it.each([
    ['128 MiB', { totalBytes: 128 * MIB, residentBytes: 50 * MIB }, 0],
    ['256 MiB', { totalBytes: 256 * MIB }, 0],
    ['512 MiB', { totalBytes: 512 * MIB }, 3],
    ['1 GiB', {}, 9],
    ['no /proc', { limits: '' }, 9],
    ['memory that is nearly used up', { residentBytes: 800 * MIB }, 0],
    ['a limit on the address space', { limits: limits('1024', '8000000000') }, 0],
    ['few descriptors', { limits: limits('256') }, 0],
    ['the permission model', { hasPermissionModel: true }, 0],
    ['Bun', { versions: { bun: '1.5.0' } }, 0],
    ['Deno', { versions: { deno: '2.8.0' } }, 0],
  ])('with %s', (_, given, count) => {
    expect(allowedThreads({ ...host, hasPermissionModel: false, ...given })).toBe(count);
  });
});

describe('a sync thread', () => {
  it('takes the calls for which the pool has no place, also under fake timers', async () => {
    jest.useFakeTimers();
    const { queue, pooled } = queueWithHeldPool();
    await threads.grow(1);
    void queue.run(write('held', 0), 1);
    const large = 'x'.repeat(MAX_THREAD_WRITE_BYTES);
    const calls = [write(large, 0), write('abc', 0), write('B', 1), { name: 'fdatasync', fd }, { name: 'fsync', fd }];
    // One at a time, because a busy machine could stall the queue.
    for (const call of calls) expect(await queue.run(call, 1)).toBe(call.buffer?.length ?? 0);
    expect(pooled).toHaveLength(1);
    expect(await readFile(path, 'latin1')).toBe(`aBc${large.slice(3)}`);
  });

  it("leaves one of the pool's threads to the application", async () => {
    const { queue, pooled } = queueWithHeldPool(4);
    await threads.grow(1);
    const results = [0, 1, 2, 3].map((position) => queue.run(write('a', position), 1));
    expect([await results[3], pooled.length]).toEqual([1, 3]);
  });

  it('covers part of each turn of the event loop, so that the pool keeps its limit', async () => {
    let activeMs = 0;
    const ends: (() => void)[] = [];
    const inPool = () => new Promise<number>((resolve) => ends.push(() => resolve(0)));
    const queue = new SyncQueue({ poolSize: 1, threads, inPool, isForced: false, activeMs: () => activeMs });
    await threads.grow(1);
    // Its calls end in a microtask, so that the queue cannot stall.
    const thread = threads.take();
    jest.spyOn(thread, 'run').mockImplementation(async () => (activeMs += 5));
    threads.release(thread);
    const results = Array.from({ length: 40 }, () => queue.run(write('a', 0), 1));
    await results[10];
    ends[0]();
    await results[0];
    expect(ends).toHaveLength(2);
    await results[39];
  });

  it('goes to the first waiting call that it can make', async () => {
    const { queue, pooled } = queueWithHeldPool();
    await threads.grow(1);
    const thread = threads.take();
    const [held, large, unthreaded] = [write('a', 0), write('x'.repeat(MAX_THREAD_WRITE_BYTES + 1), 0), write('b', 0)];
    void queue.run(held, 1);
    void queue.run(large, 1);
    void queue.run(unthreaded, 0);
    const written = queue.run(write('thread', 0), 1);
    threads.release(thread);
    expect(await written).toBe(6);
    // The stall lets the others through.
    await until(() => pooled.length === 3);
    expect(pooled.map(({ buffer }) => buffer.length)).toEqual([1, MAX_THREAD_WRITE_BYTES + 1, 1]);
    expect(await readFile(path, 'latin1')).toBe('thread');
  });

  it('ends without work, also under fake timers, but not during a call', async () => {
    jest.useFakeTimers();
    threads = newThreads(undefined, 1);
    const worker = await startWorker();
    const thread = threads.take();
    for (const startMs = process.uptime(); process.uptime() - startMs < 0.02;) await nextTurn();
    expect(await thread.run(write('a', 0))).toBe(1);
    threads.release(thread);
    await once(worker, 'exit');
    expect(threads.count).toBe(0);
    threads = newThreads();
  });

  it('can be replaced after it has ended', async () => {
    const worker = await startWorker();
    threads.endIdle();
    await once(worker, 'exit');
    await threads.grow(1);
    expect(threads.count).toBe(1);
  });

  it.each([
    ['is about to start', () => undefined],
    ['is not ready yet', () => until(() => threads.count === 1)],
  ])('ends with the idle ones if it %s', async (_, untilThen) => {
    const started = threads.grow(1);
    await untilThen();
    threads.endIdle();
    await started;
    expect(threads.count).toBe(0);
    await threads.grow(1);
    expect(threads.count).toBe(1);
  });

  it('stays for the waiting call of another store, although it was starting when the idle ones ended', async () => {
    const started = threads.grow(1);
    threads.endIdle();
    let taken;
    threads.onFree = (thread) => Boolean((taken = thread));
    await started;
    expect(await taken.run(write('a', 0))).toBe(1);
    threads.onFree = () => false;
    threads.release(taken);
    expect(threads.count).toBe(1);
  });

  it('fails its call with EIO if it dies, and leaves later calls to the pool', async () => {
    const queue = new SyncQueue({ threads, isForced: true });
    const worker = await startWorker();
    void worker.terminate();
    await expect(queue.run({ name: 'fdatasync', fd }, 1)).rejects.toMatchObject({ code: 'EIO' });
    expect(worker.threadId).toBe(-1);
    expect(await queue.run(write('pool', 0), 1)).toBe(4);
    expect(threads.count).toBe(0);
  });

  it('gets no call after it has died without one', async () => {
    await (await startWorker()).terminate();
    expect(threads.take()).toBeUndefined();
  });
});
