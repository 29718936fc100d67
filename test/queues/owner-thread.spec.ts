import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { Queue, Worker, type WorkerOptions } from 'bullmq';
import { build } from 'esbuild';
import { isGroupPaused, mmmqConnection, pauseGroup } from '../../src/jobs/bullmq/index.js';
import { PrivateSockets } from '../../src/foundation/common/file-system/index.js';
import { PING, readFrames, writeFrame } from '../../src/foundation/common/socket/index.js';
import { ErrorCode, MmmqError } from '../../src/foundation/core/index.js';
import { DEFAULT_LIMITS } from '../../src/jobs/queues/model/index.js';
import { RemoteQueues } from '../../src/jobs/queues/protocol/index.js';
import { QueueStore } from '../../src/jobs/queues/store/index.js';
import { hasSqlite } from '../../src/jobs/queues/store/row-index/index.js';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';
import { directoryQueues } from './support/directory-queues.js';
import { releasedBullmq } from './support/released-source.js';

const PROGRAM = resolve('test/queues/support/owner-thread.program.mjs');
const ESM = resolve('dist/jobs/bullmq/index.js');
const COMMONJS = resolve('dist/cjs/jobs/bullmq/index.js');
const CLEAN = { code: 0, signal: null };
const HOUR_MS = 3_600_000;
const newDirectory = temporaryDirectories();
const newProcess = nodeProcesses();
const { keep, queueOn } = directoryQueues();
afterEach(() => void jest.restoreAllMocks());

interface Options {
  readonly entry?: string;
  readonly works?: boolean;
  readonly worker?: Partial<WorkerOptions>;
  readonly lockWaitMs?: number;
  readonly deferIndexSync?: boolean;
  readonly hasFakeTimers?: boolean;
  readonly hasSlowReplay?: boolean;
  readonly nodeArguments?: readonly string[];
  readonly env?: Record<string, string>;
}

/** Processes on one directory. The spec's own process joins them only as a client. */
async function application() {
  const parent = await newDirectory();
  const [dir, history] = [join(parent, 'data'), join(parent, 'history')];
  await writeFile(history, '');
  const lines = (pattern: RegExp): string[] =>
    readFileSync(history, 'utf8')
      .split('\n')
      .filter((line) => pattern.test(line));
  const seen = (pattern: RegExp, count = 1) => until(() => lines(pattern).length >= count);
  const launch = (name: string, { nodeArguments = [], env = {}, ...options }: Options = {}) => {
    const commandFile = join(parent, `${name}.command`);
    const input = JSON.stringify({ dir, history, name, commandFile, entry: ESM, ...options });
    const program = newProcess(PROGRAM, { cwd: process.cwd(), arguments: [input], nodeArguments, env });
    let lastId = 0;
    const run = async <Result>(...command: unknown[]): Promise<Result> => {
      const id = (lastId += 1);
      await program.printed(/started/);
      await writeFile(commandFile, JSON.stringify([id, ...command]));
      program.kill('SIGUSR2');
      const [, text = ''] = await program.printed(new RegExp(`result ${id} (.*)\n`));
      const { value, error } = JSON.parse(text) as { value: Result; error?: object };
      if (error !== undefined) throw error;
      return value;
    };
    return Object.assign(program, { run });
  };
  const start = async (name: string, options?: Options) => {
    const program = launch(name, options);
    await program.printed(/ready/);
    return program;
  };
  const connection = mmmqConnection({ dir, serve: false, lockWaitMs: 60_000 });
  const client = async (name = 'mail'): Promise<Queue> => {
    const queue = keep(new Queue(name, { connection }).on('error', () => undefined));
    await queue.waitUntilReady();
    return queue;
  };
  /** Checks the queue `mail` for stalled jobs until a lock that is taken now, for this long, has expired. */
  const outlastLock = async (lockDuration: number): Promise<void> => {
    const options = { connection, lockDuration, stalledInterval: 20 };
    const [checker, witness] = [new Worker('mail', null, options), new Worker('witness', null, options)];
    const job = await (await client('witness')).add('witness', {});
    await witness.getNextJob('token');
    for (const worker of [checker, witness]) await keep(worker).startStalledCheckTimer();
    await until(async () => (await job.getState()) === 'waiting');
    await Promise.all([checker.close(true), witness.close(true)]);
  };
  const owner = (): number => Number.parseInt(readFileSync(join(dir, '.mmmq.lock'), 'utf8'), 10);
  const file = (name: string): string => join(parent, name);
  const create = (name: string): Promise<void> => writeFile(file(name), '');
  return { dir, lines, seen, launch, start, client, outlastLock, owner, file, create };
}

const completed = (queue: Queue, count: number) => until(async () => (await queue.getCompletedCount()) === count);

describe.each([
  ['ES modules', ESM],
  ['CommonJS', COMMONJS],
])('an owner that is built as %s', (_format, entry) => {
  it('starts no thread while it is alone, and then serves others while it is blocked', async () => {
    const app = await application();
    const owner = await app.start('a', { entry, works: true });
    await owner.run('add', 'alone');
    await app.seen(/a ran alone/);
    expect(app.lines(/thread/)).toEqual([]);

    const web = await app.client();
    await web.add('render', { blocksUntil: app.file('rendered') });
    await app.seen(/a blocked/);
    await web.add('meanwhile', {});
    await app.start('b', { entry, works: true });
    await app.seen(/b ran meanwhile/);
    await app.create('rendered');
    await completed(web, 3);
    expect(app.owner()).toBe(owner.pid);
    expect(app.lines(/thread|error/)).toEqual(['a thread started']);
    expect(owner.errors).toBe('');
  });
});

describe.each(['before', 'after'])("a job that the owner's process has taken %s the move", (when) => {
  /** Returns when the job runs and the store is in the thread. */
  async function running(worker: Partial<WorkerOptions>, dataOf: (file: (name: string) => string) => object) {
    const app = await application();
    const owner = await app.start('a', { works: true, worker });
    if (when === 'after') await app.client();
    const id = await owner.run<string>('add', 'job', dataOf(app.file));
    await app.seen(/a ran job/);
    return { app, owner, id, web: await app.client() };
  }

  it('keeps its lock while it blocks the process', async () => {
    const data = (file: (name: string) => string) => ({ holdUntil: file('go'), blocksUntil: file('rendered') });
    const { app, web, id } = await running({ lockDuration: 1_000 }, data);
    await app.create('go');
    await app.seen(/a blocked/);
    await app.outlastLock(2_000);
    expect(await web.getJobState(id)).toBe('active');
    await app.create('rendered');
    await completed(web, 1);
    expect(app.lines(/ran|error/)).toEqual(['a ran job']);
  });

  it('stalls if the process runs and does not renew its lock', async () => {
    const worker = { lockDuration: 1_000, skipLockRenewal: true };
    const { app, web, id } = await running(worker, (file) => ({ holdUntil: file('never') }));
    await until(async () => (await web.getJobState(id)) === 'waiting');
    expect(app.lines(/thread/)).toEqual(['a thread started']);
  });

  it('loses its lock at once when the process is killed, which counts as a crash', async () => {
    const { app, owner, web, id } = await running({ lockDuration: HOUR_MS }, (file) => ({ holdUntil: file('go') }));
    await owner.end('SIGKILL');
    await app.create('go');
    await app.start('b', { works: true });
    await completed(web, 1);
    expect(await web.getJob(id)).toMatchObject({ stalledCounter: 1 });
  });

  it('counts no crash if its worker was closed before the process ended', async () => {
    const { app, owner, web, id } = await running({ lockDuration: HOUR_MS }, (file) => ({ holdUntil: file('go') }));
    await owner.run('abandonJobs');
    await owner.end('SIGKILL');
    await app.create('go');
    await app.start('b', { works: true });
    await completed(web, 1);
    expect(await web.getJob(id)).toMatchObject({ stalledCounter: 0 });
  });
});

describe("the owner's thread", () => {
  it('lets a job that kills its process fail, and the jobs beside it complete', async () => {
    const app = await application();
    const options = { works: true, worker: { concurrency: 3, lockDuration: HOUR_MS } };
    let program = await app.start('first', options);
    const web = await app.client();
    const data = { holdUntil: app.file('go') };
    for (const name of ['left', 'right']) await web.add(name, data);
    await app.seen(/first ran/, 2);
    // The process may die before it has responded.
    const added = web.add('poison', { kills: true });
    await program.ended();
    await app.create('go');
    const hasFailed = (): boolean => app.lines(/failed poison/).length > 0;
    for (let n = 0; !hasFailed(); n += 1) {
      expect(n).toBeLessThan(5);
      program = await app.start(`next${n}`, { ...options, worker: { ...options.worker, autorun: false } });
      await app.start(`probe${n}`).then((probe) => probe.run('close'));
      let hasEnded = false;
      void program.ended().then(() => (hasEnded = true));
      await program.run('work');
      await until(() => hasEnded || hasFailed());
    }
    await added;
    await completed(web, 2);
    expect(await web.getFailed()).toMatchObject([{ name: 'poison', failedReason: expect.stringContaining('stalled') }]);
  });

  it('serves others while its process has filled the thread pool', async () => {
    const app = await application();
    const owner = await app.start('a');
    const web = await app.start('web', { works: true });
    execFileSync('mkfifo', [app.file('pipe')]);
    await owner.run('fillThreadPool', app.file('pipe'));
    await web.run('add', 'small');
    await web.run('add', 'large', { text: 'x'.repeat(200_000) });
    await app.seen(/web ran/, 2);
    await completed(await app.client(), 2);
  });

  it("logs through its process's logger", async () => {
    const app = await application();
    // Each owner warns of this when it opens the directory.
    await mkdir(join(app.dir, '.mmmq.reserve'), { recursive: true });
    const owner = await app.start('a');
    const notices = (): number => owner.errors.split('[mmmq] cannot reserve disk space').length - 1;
    await until(() => notices() === 1);
    await app.client();
    await until(() => notices() === 2);
  });

  it('does not keep a process alive that has closed nothing', async () => {
    const app = await application();
    const owner = await app.start('a');
    await app.start('b', { works: true });
    await owner.run('add', 'job');
    await owner.run('letGo');
    expect(await owner.ended()).toEqual(CLEAN);
    await completed(await app.client(), 1);
    expect(app.lines(/^a thread started/)).toHaveLength(1);
  });

  it('has released the directory when the last queue of its process has closed', async () => {
    const app = await application();
    const owner = await app.start('a');
    await (await app.client()).close();
    await owner.run('add', 'job');
    await owner.run('close');
    expect(app.lines(/thread/)).toEqual(['a thread started', 'a thread ended']);
    expect(await readdir(app.dir)).not.toContain('.mmmq.sockets');
    expect(await queueOn(app.dir).count()).toBe(1);
  });

  it('is reported and replaced when it dies, until the process gives threads up', async () => {
    const app = await application();
    const owner = await app.start('a');
    const web = await app.client();
    for (let deaths = 1; deaths <= 3; deaths += 1) {
      await app.seen(/a thread started/, deaths);
      // A process that has just connected is served only after the move.
      await app.start(`probe${deaths}`).then((probe) => probe.run('close'));
      await owner.run('killThread');
      await Promise.all([web.add('job', {}), owner.run('add', 'job')]);
    }
    expect(await web.count()).toBe(6);
    await until(() => owner.errors.includes('uses its main thread'));
    expect(owner.errors.match(/the thread of the job queues in .* has failed/g)).toHaveLength(3);
    expect(app.lines(/a thread started|error/)).toHaveLength(3);
  });

  it("has its process's heap limit, and runs none of its preloads", async () => {
    const app = await application();
    await writeFile(app.file('preload.cjs'), "console.log('preloaded');");
    const preload = `--require=${app.file('preload.cjs')}`;
    const env = { NODE_OPTIONS: `--max-old-space-size=200 ${preload}` };
    const owner = await app.start('a', { env, nodeArguments: [preload] });
    await app.client();
    const [own, ...others] = await owner.run<number[]>('heapLimits');
    expect(own).toBeLessThan(500 * 2 ** 20);
    expect(others).toEqual([own]);
    expect(owner.output.match(/preloaded/g)).toHaveLength(1);
  });

  it('accepts no more than its process could open again', async () => {
    const app = await application();
    const nodeArguments = ['--max-old-space-size=64'];
    const owner = await app.start('a', { nodeArguments });
    const web = await app.client();
    let added = 0;
    // Their rows exceed that heap, so only a store with an index accepts them all.
    const offered = 70_000;
    const jobOf = (_: unknown, n: number) => ({ name: 'job', data: {}, opts: { group: { id: added + n } } });
    const filling = async () => {
      for (; added < offered; added += 500) await web.addBulk(Array.from({ length: 500 }, jobOf));
    };
    if (hasSqlite()) await filling();
    else await expect(filling()).rejects.toThrow('50% of the heap of 64 MB');
    await owner.end('SIGKILL');
    await app.start('b', { nodeArguments });
    expect(await web.count()).toBe(added);
  });

  it('has the store before its process starts another job', async () => {
    const app = await application();
    const owner = await app.start('a', { works: true, worker: { autorun: false } });
    for (const name of ['first', 'second']) await owner.run('add', name, { blocksUntil: app.file(name) });
    await owner.run('work');
    await app.seen(/a blocked/);
    const socket = await new PrivateSockets(app.dir).connect('queues');
    writeFrame(socket, PING, 'the key of another application');
    await app.create('first');
    await app.seen(/a blocked/, 2);
    socket.on('error', () => undefined).destroy();
    const web = keep(
      new Queue('mail', { connection: mmmqConnection({ dir: app.dir, serve: false, lockWaitMs: 5_000 }) }),
    );
    await web.on('error', () => undefined).add('meanwhile', {});
    await app.create('second');
    await completed(web, 3);
    expect(app.lines(/ran|error/)).toEqual(['a ran first', 'a ran second', 'a ran meanwhile']);
  });

  it('leaves no copy of the store in the main thread', async () => {
    const app = await application();
    const owner = await app.start('a', { works: true, worker: { autorun: false }, nodeArguments: ['--expose-gc'] });
    const empty = await owner.run<number>('heapUsed');
    await owner.run('fill', 30_000);
    const full = await owner.run<number>('heapUsed');
    expect(await (await app.client()).count()).toBe(30_000);
    expect((await owner.run<number>('heapUsed')) - empty).toBeLessThan((full - empty) / 3);
  });

  it('takes over a replay that the main thread has begun', async () => {
    const app = await application();
    const first = await app.start('first');
    await first.run('fill', 60_000);
    await first.run('close');
    // With the index, it would read only the end of the log.
    await rm(join(app.dir, '.mmmq.jobs'), { recursive: true, force: true });
    const owner = app.launch('a', { hasSlowReplay: true, lockWaitMs: 0 });
    await app.seen(/a reads/);
    expect(await (await app.client()).count()).toBe(60_000);
    expect(await owner.run('add', 'job')).toBe('60001');
    expect(app.lines(/^a /)).toEqual(['a reads', 'a thread started']);
    expect([app.owner(), owner.errors]).toEqual([owner.pid, '']);
  });

  it('starts after a clean that runs in steps has ended', async () => {
    const app = await application();
    const owner = await app.start('a');
    const counts = owner.run<number[]>('cleanDuringMove', 30_000);
    await app.seen(/a cleaning/);
    await app.client();
    expect(new Set(await counts)).toEqual(new Set([30_000]));
  });

  it('gives the directory up when its process opens a connection with serve: false', async () => {
    const app = await application();
    const [first, second] = [await app.start('a'), await app.start('b')];
    await first.run('stopServing');
    await until(() => app.owner() === second.pid);
    expect(await first.run('add', 'job')).toBe('1');
  });
});

describe('a store that stays in the main thread', () => {
  it('serves others, with one warning, if a bundle lacks the file of the thread', async () => {
    const app = await application();
    const entry = app.file('bundle/main.mjs');
    await mkdir(app.file('bundle'));
    await symlink(resolve('node_modules'), app.file('bundle/node_modules'));
    const banner = {
      js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);",
    };
    await build({
      entryPoints: [ESM],
      outfile: entry,
      bundle: true,
      platform: 'node',
      format: 'esm',
      packages: 'external',
      banner,
      // An ES module bundle would look for the package beside the program, which is in the repository.
      define: { __dirname: JSON.stringify(app.file('bundle')) },
    });
    const owner = await app.start('a', { entry, works: true });
    const web = await app.client();
    await app.start('b');
    await web.add('job', {});
    await completed(web, 1);
    expect(app.owner()).toBe(owner.pid);
    expect(owner.errors).toMatch(/^\[mmmq\] cannot move the job queues in .* to a thread .*beside the bundle.*\n$/);
  });

  it('serves others without a warning under fake timers', async () => {
    const app = await application();
    const owner = await app.start('a', { hasFakeTimers: true });
    await (await app.client()).add('job', {});
    expect(await owner.run('add', 'job')).toBe('2');
    expect([app.lines(/thread/), owner.errors]).toEqual([[], '']);
  });
});

describe('LocalModule', () => {
  it('takes the directory from its own thread, warns when it blocks others, and gives it back', async () => {
    const app = await application();
    const owner = await app.start('a', { works: true });
    const web = await app.client();
    await web.add('job', { holdUntil: app.file('go') });
    await app.seen(/a ran job/);
    await owner.run('startBroker');
    await app.seen(/a thread ended/);
    await app.create('go');
    await completed(web, 1);

    await owner.run('block', 2_000);
    await until(() => /was blocked or paused for \d+ ms, and the other processes/.test(owner.errors));

    await owner.run('stopBroker');
    await app.seen(/a thread started/, 2);
    await app.start('b');
    await web.add('render', { blocksUntil: app.file('rendered') });
    await app.seen(/a blocked/);
    await web.add('meanwhile', {});
    await app.create('rendered');
    await completed(web, 3);
    expect(app.lines(/ran job|error/)).toEqual(['a ran job']);
  });

  it('does not warn when it blocks nobody else', async () => {
    const app = await application();
    const owner = await app.start('a');
    await owner.run('startBroker');
    await owner.run('block', 2_000);
    await owner.run('add', 'job');
    expect(owner.errors).toBe('');
  });

  it("takes the directory from another process's thread while that process is blocked", async () => {
    const app = await application();
    await app.start('a', { works: true });
    const broker = await app.start('broker');
    await broker.run('add', 'render', { blocksUntil: app.file('rendered') });
    await app.seen(/a blocked/);
    await broker.run('startBroker');
    expect(app.owner()).toBe(broker.pid);
    await app.create('rendered');
    await completed(await app.client(), 1);
    expect(app.lines(/ran|error/)).toEqual(['a ran render']);
  });
});

describe('an owner of the release 980e7da0 and a new one', () => {
  it.each(['close', 'kill'])('take over from each other after a %s, and keep the running jobs', async (end) => {
    const app = await application();
    const released = await releasedBullmq('980e7da0');
    let owner = await app.start('old0', { entry: released });
    const web = await app.client();
    const worker = new Worker('mail', null, { connection: mmmqConnection({ dir: app.dir, serve: false }) });
    keep({ close: () => worker.close(true) });
    for (const [name, entry] of [
      ['new1', ESM],
      ['old2', released],
      ['new3', ESM],
    ] as const) {
      const next = await app.start(name, { entry });
      await next.run('add', name);
      const job = await worker.getNextJob(name);
      await (end === 'kill' ? owner.end('SIGKILL') : owner.run('close'));
      await until(() => app.owner() === next.pid);
      if (entry === ESM) await app.seen(new RegExp(`${name} thread started`));
      await job.moveToCompleted('done', name, false);
      owner = next;
    }
    expect((await web.getCompleted()).map(({ name }) => name).toSorted()).toEqual(['new1', 'new3', 'old2']);
    expect(app.lines(/error/)).toEqual([]);
  });

  it("keep a group's pause, which the old one ignores and cannot change", async () => {
    const app = await application();
    const first = queueOn(app.dir);
    await pauseGroup(first, 'a');
    await first.add('job', {}, { group: { id: 'a' } });
    await first.close();
    const old = await app.start('old', { entry: await releasedBullmq('980e7da0') });
    const web = await app.client();
    await expect(pauseGroup(web, 'b')).rejects.toThrow('upgrade mmmq on the server');
    const worker = new Worker('mail', null, { connection: mmmqConnection({ dir: app.dir, serve: false }) });
    expect(await worker.getNextJob('token', { block: false })).toMatchObject({ name: 'job' });
    await Promise.all([worker.close(true), web.close()]);
    await old.run('close');
    expect(await isGroupPaused(queueOn(app.dir), 'a')).toBe(true);
  });

  it('share a directory that the new one moves to its thread when the old one connects', async () => {
    const app = await application();
    const entry = await releasedBullmq('980e7da0');
    const owner = await app.start('new', { works: true });
    const old = await app.start('old', { entry, lockWaitMs: 0 });
    await old.run('add', 'render', { blocksUntil: app.file('rendered') });
    await app.seen(/new blocked/);
    expect(await old.run('add', 'meanwhile')).toBe('2');
    expect(app.owner()).toBe(owner.pid);
  });
});

describe('a process that cannot hold the store', () => {
  const refusal = new MmmqError(ErrorCode.QUEUE_LIMIT, 'the jobs do not fit the heap');
  const expected = { code: ErrorCode.QUEUE_LIMIT, message: refusal.message };
  const refuseHere = () =>
    jest.spyOn(QueueStore, 'open').mockImplementation(async (log) => {
      await log.close();
      throw refusal;
    });

  it('rejects its calls, reads the log only once, and uses a larger owner when one appears', async () => {
    const app = await application();
    const open = refuseHere();
    const queue = queueOn(app.dir);
    for (let n = 0; n < 3; n += 1) await expect(queue.add('refused', {})).rejects.toMatchObject(expected);
    expect(open).toHaveBeenCalledTimes(1);
    await app.start('large', { lockWaitMs: 0 });
    expect(await queue.add('job', {})).toMatchObject({ id: '1' });
  });

  it('does the same when its owner ends, and its workers go on with the next', async () => {
    const app = await application();
    const open = refuseHere();
    const first = await app.start('first');
    const queue = queueOn(app.dir);
    const errors: Error[] = [];
    const worker = keep(new Worker('mail', async () => undefined, { connection: mmmqConnection({ dir: app.dir }) }));
    await worker.on('error', (error) => errors.push(error)).waitUntilReady();
    await first.end('SIGKILL');
    await until(() => errors.some(({ message }) => message === refusal.message));
    for (let n = 0; n < 2; n += 1) await expect(queue.add('refused', {})).rejects.toMatchObject(expected);
    expect(open).toHaveBeenCalledTimes(1);
    await (await app.start('second', { lockWaitMs: 0 })).run('add', 'job');
    await completed(queue, 1);
  });
});

describe('an owner that is still reading its log', () => {
  it('is waited for beyond lockWaitMs, and is not reported as silent', async () => {
    const app = await application();
    const open = QueueStore.open.bind(QueueStore);
    let finish: (() => void) | undefined;
    jest.spyOn(console, 'warn').mockReturnValue();
    jest.spyOn(QueueStore, 'open').mockImplementation(async (...args) => {
      await new Promise<void>((done) => (finish = done));
      return open(...args);
    });
    queueOn(app.dir);
    await until(() => finish !== undefined);
    const web = app.launch('web', { lockWaitMs: 0 });
    const added = web.run('add', 'job');
    await until(() => web.errors !== '').finally(finish);
    expect(await added).toBe('1');
    expect(web.errors).toMatch(new RegExp(`^[^\n]*process ${process.pid} owns .* still reading its jobs\n$`));
  });

  it('is waited for if it has greeted the client as an older one first', async () => {
    const app = await application();
    await mkdir(app.dir);
    const greetings = jest.fn();
    const listener = await new PrivateSockets(app.dir).listen('queues', (socket) => {
      socket.cork();
      for (const text of ['7', '7 (opening)']) writeFrame(socket, PING, text);
      socket.uncork();
      readFrames(socket, () => (greetings.mock.calls.length > 0 ? socket.destroy() : greetings()));
    });
    const web = app.launch('web', { lockWaitMs: 0 });
    await until(() => greetings.mock.calls.length > 0).finally(() => listener.close());
    expect(await web.run('add', 'job')).toBe('1');
  });

  it("does not use up the time for which a producer's call is repeated", async () => {
    let [sends, isOpening] = [0, true];
    const send = (): Promise<string> => ((sends += 1), Promise.reject(new Error('no response')));
    const transport = { description: 'the owner', send, isServerOpening: () => isOpening, close: () => undefined };
    const remote = keep(new RemoteQueues(transport, { retryForMs: 20 }));
    const settled = jest.fn();
    const call = remote.client({ limits: DEFAULT_LIMITS })('drain', 'bull:mail', false);
    call.then(settled, settled);
    await until(() => sends > 20 || settled.mock.calls.length > 0);
    expect(settled).not.toHaveBeenCalled();
    isOpening = false;
    await expect(call).rejects.toThrow('given up after 20 ms');
  });
});

it('keeps deferIndexSync when the store moves to its thread', async () => {
  const app = await application();
  await app.start('a', { deferIndexSync: true });
  const queue = await app.client();
  await until(async () => {
    await queue.add('job', {});
    return existsSync(join(app.dir, '@queues/checkpoints/mmmq.open-index.checkpoint'));
  });
  expect(app.lines(/thread/)).toEqual(['a thread started']);
});
