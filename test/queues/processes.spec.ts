import { existsSync, readFileSync } from 'node:fs';
import { chmod, chown, mkdir, readdir, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join, resolve } from 'node:path';
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { Queue, Worker } from 'bullmq';
import { mmmqConnection } from '../../src/jobs/bullmq/index.js';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { mmmq } from '../support/recording-terminal.js';
import { removeInUse, temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';
import { directoryQueues } from './support/directory-queues.js';

const PROGRAM = resolve('test/queues/support/processes.program.mjs');
const NOBODY = 65_534;
const CLEAN = { code: 0, signal: null };
const newDirectory = temporaryDirectories();
const newProcess = nodeProcesses();
const { keep, queueOn, waitingIn } = directoryQueues();
const describeAsRoot = process.getuid?.() === 0 ? describe : describe.skip;
afterEach(() => void jest.restoreAllMocks());

/** The processes of one application. They write what they do to one history file. */
async function application(dirName = 'data') {
  const parent = await newDirectory();
  const [dir, history] = [join(parent, dirName), join(parent, 'history')];
  await writeFile(history, '');
  const lines = (kind: string): string[] =>
    readFileSync(history, 'utf8')
      .split('\n')
      .flatMap((line) => (line.startsWith(`${kind} `) ? [line.slice(kind.length + 1)] : []));
  const launch = (name: string, options: object): NodeProcess =>
    newProcess(PROGRAM, { cwd: process.cwd(), arguments: [JSON.stringify({ dir, history, name, ...options })] });
  const start = async (name: string, options: object): Promise<NodeProcess> => {
    const program = launch(name, options);
    await program.printed(/ready/);
    return program;
  };
  /**
   * Starts a worker that stays the owner. A second process makes it move the store to a thread, and may win the lock
   * during that move. So a client that never takes the lock connects first.
   */
  const startOwner = async (name: string): Promise<NodeProcess> => {
    const program = await start(name, WORKER);
    const client = keep(new Queue('mail', { connection: mmmqConnection({ dir, serve: false, lockWaitMs: 60_000 }) }));
    await client.waitUntilReady();
    await client.close();
    return program;
  };
  const owner = (): number => Number.parseInt(readFileSync(join(dir, '.mmmq.lock'), 'utf8'), 10);
  /** Waits until each of these workers has run more jobs. */
  const progressOf = async (...names: string[]): Promise<void> => {
    const before = lines('ran').length;
    const hasRun = (name: string): boolean =>
      lines('ran')
        .slice(before)
        .filter((line) => line.endsWith(` ${name}`)).length >= 5;
    await until(() => names.every(hasRun));
  };
  /** Call it when the producers have ended and a worker is left. Only jobs of a killed worker may run again. */
  const expectEachJobOnce = async (...killed: string[]): Promise<void> => {
    const queue = queueOn(dir, 'mail', 60_000);
    await until(async () => (await queue.getJobCountByTypes('waiting', 'active')) === 0);
    const completed = (await queue.getCompleted()).map(({ data }) => data as string);
    await queue.close();
    expect(lines('error')).toEqual([]);
    expect(repeated(completed)).toEqual([]);
    const stored = new Set(completed);
    expect(lines('added').filter((data) => !stored.has(data))).toEqual([]);
    const runs = lines('ran').map((line) => line.split(' ') as [string, string]);
    expect(repeated(runs.filter(([, name]) => !killed.includes(name)).map(([data]) => data))).toEqual([]);
  };
  return { parent, dir, lines, launch, start, startOwner, owner, progressOf, expectEachJobOnce };
}

function repeated(values: readonly string[]): string[] {
  return values.toSorted().filter((value, at, sorted) => value === sorted[at - 1]);
}

const WORKER = { works: true, worker: { lockDuration: 10_000 } };
const WEB = { produces: true };

describe('several processes on one directory', () => {
  it('go on while one owner after another is killed', async () => {
    const app = await application();
    const names = ['a', 'b', 'c'];
    const workers = new Map<string, NodeProcess>();
    for (const name of names) workers.set(name, await app.start(name, { ...WORKER, ...WEB }));
    const web = await app.start('web', { ...WEB, serve: false });
    const killed: string[] = [];
    while (workers.size > 1) {
      await app.progressOf(...workers.keys());
      const [name, program] = [...workers].find(([, { pid }]) => pid === app.owner()) as [string, NodeProcess];
      await program.end('SIGKILL');
      workers.delete(name);
      killed.push(name);
    }
    await app.progressOf(...workers.keys());
    await app.start('last', WORKER);
    for (const program of [web, ...workers.values()]) expect(await program.end()).toEqual(CLEAN);
    await app.expectEachJobOnce(...killed);
  });

  it('go on when a worker and a producer that do not own it are killed', async () => {
    const app = await application();
    const owner = await app.startOwner('a');
    const [worker, web] = await Promise.all([app.start('b', WORKER), app.start('web', WEB)]);
    await app.progressOf('a', 'b');
    await worker.end('SIGKILL');
    await app.progressOf('a');
    await web.end('SIGKILL');
    await app.expectEachJobOnce('b');
    expect(app.owner()).toBe(owner.pid);
  });

  it.each(['SIGKILL', 'SIGTERM'] as const)('keep their running jobs when the owner gets %s', async (signal) => {
    const app = await application();
    const holds = join(app.parent, 'release');
    const owner = await app.start('web', WEB);
    await Promise.all(['a', 'b'].map((name) => app.start(name, { works: true, holds })));
    await until(() => app.lines('ran').length === 8);
    await owner.end(signal);
    await app.start('c', WORKER);
    const queue = queueOn(app.dir, 'mail', 60_000);
    // A worker checks for stalled jobs when it starts, and would take them first.
    await queue.add('job', 'later');
    await until(() => app.lines('ran').includes('later c'));
    await writeFile(holds, '');
    await app.expectEachJobOnce();
  });

  it('survive a rolling restart, in which each old process exits by itself', async () => {
    const app = await application();
    const old = [await app.start('a', WORKER), await app.start('web', WEB)];
    await app.progressOf('a');
    await app.start('b', WORKER);
    expect(await old[0]?.end()).toEqual(CLEAN);
    const web = await app.start('web2', WEB);
    expect(await old[1]?.end()).toEqual(CLEAN);
    await app.progressOf('b');
    await web.end();
    await app.expectEachJobOnce();
    expect(old.map(({ errors }) => errors)).toEqual(['', '']);
  });

  it('work as the workers of node:cluster', async () => {
    const app = await application();
    const primary = app.launch('w', { ...WORKER, copies: 2 });
    const pidOf = async (name: string) => Number((await primary.printed(new RegExp(`ready ${name} (\\d+)`)))[1]);
    const pids = [await pidOf('w0'), await pidOf('w1')];
    const web = await app.start('web', { ...WEB, serve: false });
    await app.progressOf('w0', 'w1');
    const first = pids.indexOf(app.owner());
    process.kill(pids[first] as number, 'SIGKILL');
    await app.progressOf(`w${1 - first}`);
    await web.end();
    await app.expectEachJobOnce(`w${first}`);
  });

  it('work as threads of one process', async () => {
    const app = await application();
    await app.launch('t', { ...WORKER, threads: 2 }).printed(/ready.*ready/s);
    const web = await app.start('web', WEB);
    await app.progressOf('t0', 't1');
    await web.end();
    await app.expectEachJobOnce();
  });

  it('share a directory whose path is too long for a socket', async () => {
    const app = await application(join('a'.repeat(120), 'b'.repeat(120)));
    await app.start('a', WORKER);
    await queueOn(app.dir).add('job', 'first');
    await until(() => app.lines('ran').includes('first a'));
  });

  it('say which paused owner they wait for, and go on when it resumes', async () => {
    const app = await application();
    const owner = await app.startOwner('a');
    const web = await app.start('web', WEB);
    owner.kill('SIGSTOP');
    jest.spyOn(console, 'warn').mockReturnValue();
    await expect(queueOn(app.dir).add('job', 'late')).rejects.toThrow(
      new RegExp(`process ${owner.pid} .*does not respond.*lockWaitMs`),
    );
    await until(() => web.errors.includes(`waiting for process ${owner.pid}, which owns the job queues`));
    owner.kill('SIGCONT');
    await app.progressOf('a');
    await web.end();
    await app.expectEachJobOnce();
  });

  it('can be verified and backed up, but not repaired, while they run and after a kill', async () => {
    const app = await application();
    const owner = await app.startOwner('a');
    const queue = queueOn(app.dir, 'other');
    await queue.add('job', 1);
    await queue.close();
    expect((await mmmq(['repair', app.dir])).notes).toContain(`in use by job queues (process ${owner.pid})`);
    expect(await mmmq(['verify', app.dir, '--live'])).toMatchObject({ code: 0 });
    expect(await mmmq(['backup', app.dir, join(app.parent, 'copy')])).toMatchObject({ code: 0 });
    expect(await readdir(join(app.parent, 'copy'))).not.toContain('.mmmq.sockets');
    await owner.end('SIGKILL');
    expect(await mmmq(['verify', app.dir])).toMatchObject({ code: 0 });
    expect(await readdir(join(app.dir, '.mmmq.sockets'))).toHaveLength(1);
    await waitingIn(app.dir);
    expect(await readdir(app.dir)).not.toContain('.mmmq.sockets');
  });

  it('do not start again from an empty directory when theirs was removed', async () => {
    const app = await application();
    const owner = await app.startOwner('a');
    const connection = mmmqConnection({ dir: app.dir });
    const worker = keep(new Worker('other', async () => undefined, { connection }));
    await worker.waitUntilReady();
    const errors: Error[] = [];
    worker.on('error', (error) => errors.push(error));
    await removeInUse(app.dir);
    await owner.end('SIGKILL');
    await until(() => errors.join().includes('the directory was removed while in use'));
    expect(existsSync(app.dir)).toBe(false);
  });

  it('find the owner again after its socket was removed', async () => {
    const app = await application();
    await app.start('a', WORKER);
    await removeInUse(join(app.dir, '.mmmq.sockets'));
    jest.spyOn(console, 'warn').mockReturnValue();
    await queueOn(app.dir, 'mail', 60_000).add('job', 'first');
    await until(() => app.lines('ran').includes('first a'));
  });
});

describe('a process with serve: false', () => {
  it('says that no process serves the directory, and works once one does', async () => {
    const app = await application();
    const connection = mmmqConnection({ dir: app.dir, serve: false, lockWaitMs: 0 });
    const queue = keep(new Queue('mail', { connection }).on('error', () => undefined));
    await expect(queue.add('job', 'early')).rejects.toMatchObject({
      code: 'MMMQ_LOCKED',
      message: expect.stringMatching(/no process serves .*serve: false/),
    });
    await app.start('a', WORKER);
    await queue.add('job', 'later');
    await until(() => app.lines('ran').includes('later a'));
  });

  it('waits for the next owner instead of taking over', async () => {
    const app = await application();
    const first = await app.start('a', WORKER);
    const web = await app.start('web', { ...WEB, serve: false });
    await first.end();
    await until(() => web.errors.includes('no process serves'));
    const second = await app.start('b', WORKER);
    await app.progressOf('b');
    expect(app.owner()).toBe(second.pid);
    await web.end();
    await app.expectEachJobOnce();
  });
});

describe('a broker in one of the processes', () => {
  it.each(['local', 'module'])('takes the directory from job queues, and serves them (%s)', async (broker) => {
    const app = await application();
    const [, web] = [await app.start('a', WORKER), await app.start('web', WEB)];
    const program = await app.start('broker', { broker });
    await app.progressOf('a');
    expect(app.owner()).toBe(program.pid);
    expect(await program.end()).toEqual(CLEAN);
    await app.progressOf('a');
    await web.end();
    await app.expectEachJobOnce();
  });

  it('opens the queues only when another process asks', async () => {
    const app = await application();
    const program = await app.start('broker', { broker: 'local' });
    expect((await readdir(app.dir)).filter((name) => /queues|socket/.test(name))).toEqual([]);
    await app.start('a', WORKER);
    await queueOn(app.dir, 'mail', 60_000).add('job', 'first');
    await until(() => app.lines('ran').includes('first a'));
    expect(app.owner()).toBe(program.pid);
  });

  it('passes the directory on in a rolling restart and after a kill of the web process', async () => {
    const app = await application();
    const options = { ...WEB, ...WORKER, broker: 'local' };
    const first = await app.start('web1', options);
    await app.start('a', WORKER);
    const second = app.launch('web2', options);
    await app.progressOf('a', 'web1', 'web2');
    expect(await first.end()).toEqual(CLEAN);
    await second.printed(/ready/);
    await app.progressOf('a', 'web2');
    expect(app.owner()).toBe(second.pid);
    await second.end('SIGKILL');
    await app.expectEachJobOnce('web2');
  });

  it('works with mmmq start', async () => {
    const app = await application();
    await app.start('a', WORKER);
    const start = ['start', '--data-dir', app.dir, '--port', '0'];
    const broker = newProcess(resolve('dist/cli/main.js'), { cwd: app.parent, arguments: start });
    await until(() => app.owner() === broker.pid);
    await queueOn(app.dir, 'mail', 60_000).add('job', 'first');
    await until(() => app.lines('ran').includes('first a'));
  });

  it('points a second instance with LocalModule to the option shared', async () => {
    const app = await application();
    const first = await app.start('first', { broker: 'module' });
    const second = app.launch('second', { broker: 'local', lockWaitMs: 100 });
    await second.ended();
    expect(second.errors).toContain(`(process ${first.pid}) or an offline tool after 100 ms: only one process`);
    expect(second.errors).toMatch(/unless both set shared: true.*pm2.*lockWaitMs helps only/);
    expect(second.errors).not.toMatch(/BrokerModule|own directory/);
  });
});

describe('the socket of a directory', () => {
  it('is in a directory that only its user can enter, also if that was opened to others', async () => {
    const dir = await newDirectory();
    const sockets = join(dir, '.mmmq.sockets');
    await mkdir(sockets);
    await chmod(sockets, 0o777);
    await queueOn(dir).waitUntilReady();
    const [name = ''] = await readdir(sockets);
    expect([(await stat(sockets)).mode & 0o777, (await stat(join(sockets, name))).mode & 0o777]).toEqual([
      0o700, 0o600,
    ]);
  });
});

describeAsRoot('a script that runs as root', () => {
  it("leaves its jobs in files that the directory's owner can open", async () => {
    const app = await application();
    await mkdir(app.dir);
    for (const path of [app.parent, app.dir, join(app.parent, 'history')]) await chown(path, NOBODY, NOBODY);
    const script = queueOn(app.dir);
    await script.add('job', 'from-root');
    await script.close();
    await app.start('worker', { works: true, uid: NOBODY });
    await until(() => app.lines('ran').includes('from-root worker'));
  });
});

describeAsRoot('the socket of a directory, with two users', () => {
  it('is not used by a process of another user, which says why', async () => {
    const app = await application();
    await queueOn(app.dir).waitUntilReady();
    for (const path of [app.parent, app.dir, join(app.dir, '.mmmq.lock'), join(app.parent, 'history')])
      await chmod(path, 0o777);
    const other = app.launch('other', { ...WEB, uid: NOBODY, lockWaitMs: 0 });
    await other.ended();
    expect(other.errors).toMatch(/belongs to user 0.*same user/);
    expect(await queueOn(app.dir).count()).toBe(0);
  });

  it("is not mistaken for another user's, which the next owner replaces", async () => {
    const dir = await newDirectory();
    const sockets = join(dir, '.mmmq.sockets');
    await mkdir(sockets, { mode: 0o700 });
    const connections = jest.fn();
    const server = createServer(connections).listen(join(sockets, 'queues-0'));
    keep({ close: async () => server.close() });
    await chown(sockets, NOBODY, NOBODY);
    await queueOn(dir).add('job', 1);
    expect(connections).not.toHaveBeenCalled();
    expect((await stat(sockets)).uid).toBe(0);
  });
});
