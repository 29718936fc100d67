import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { BullModule, getQueueToken, Processor, WorkerHost } from '@nestjs/bullmq';
import type { Provider } from '@nestjs/common';
import { Test, type TestingModule } from '@nestjs/testing';
import { FlowProducer, type Job, type Queue, QueueEvents, Worker } from 'bullmq';
import { mmmqConnection } from '../../src/jobs/bullmq/index.js';
import { MMMQ_CONNECTION, MmmqModule, type MmmqOptions } from '../../src/index.js';
import { withMemoryStorage } from '../../src/application/testing/index.js';
import { Gate } from '../support/gate.js';
import { until } from '../support/until.js';

/** Long enough for a worker that is wrongly running to take a job. */
const MOMENT_MS = 150;
const NO_GRACE = { events: { shutdownGraceMs: 0 } };
const SHUTTING_DOWN = expect.stringContaining('the application is shutting down');

let app: TestingModule;
let warnings: string[];
/** The names of the jobs that have started. */
let started: string[];
let closing: Promise<void> | undefined;
const close = () => (closing ??= app?.close());
afterEach(close);

function processor(name: string, work: (job: Job) => unknown = () => 'done', options = {}) {
  @Processor(name, options)
  class Own extends WorkerHost {
    async process(job: Job): Promise<unknown> {
      started.push(job.name);
      return work(job);
    }
  }
  return Own;
}

async function compile(processors: Provider[], hooks: object, options: MmmqOptions = {}): Promise<void> {
  [warnings, started, closing] = [[], [], undefined];
  const queues = BullModule.registerQueue({ name: 'mail' }, { name: 'pdf' });
  const imports = [MmmqModule.forRoot({ jobs: true, ...options }), queues];
  const providers = [...processors, { provide: 'hooks', useValue: hooks }];
  app = await withMemoryStorage(Test.createTestingModule({ imports, providers }))
    .setLogger({ log() {}, error() {}, warn: (line: string) => void warnings.push(line) })
    .compile();
}

async function start(...given: Parameters<typeof compile>): Promise<void> {
  await compile(...given);
  await app.init();
}

const queue = (name = 'mail'): Queue => app.get(getQueueToken(name));
const addMails = (length: number) => queue().addBulk(Array.from({ length }, () => ({ name: 'mail', data: {} })));
const counts = () => queue().getJobCounts('completed', 'failed', 'waiting');
const warningsOf = (option: string) => warnings.filter((line) => line.includes(option));
const fail = () => Promise.reject(new Error('the pool is closed'));

const startMail = () => addMails(1).then(() => until(() => started.length === 1));

async function probe(): Promise<void> {
  for (let poll = 0; poll < 5; poll += 1) await counts();
  await sleep(MOMENT_MS);
}

function resultOf(job: Job): Promise<unknown> {
  const events = new QueueEvents(job.queueName, { connection: app.get(MMMQ_CONNECTION), lastEventId: '0' });
  return job.waitUntilFinished(events).finally(() => events.close());
}

describe('at startup', () => {
  it("no waiting job fails with defaults: '0.7'", async () => {
    let isReady = false;
    const onModuleInit = () => addMails(200).then(counts);
    const onApplicationBootstrap = () => sleep(MOMENT_MS).then(() => (isReady = true));
    const mailer = processor('mail', () => isReady || fail());
    await start([mailer], { onModuleInit, onApplicationBootstrap }, { defaults: '0.7' });
    await until(async () => (await queue().getJobCountByTypes('completed', 'failed')) === 200);
    expect(await counts()).toEqual({ completed: 200, failed: 0, waiting: 0 });
  });

  it('failing jobs log the remedy once, and later ones do not', async () => {
    const failThree = () => addMails(3).then(() => until(async () => (await counts()).failed === 3));
    await start([processor('mail', fail)], { onApplicationBootstrap: failThree });
    expect(warningsOf('jobs.startAfterHooks')).toHaveLength(1);
    await close();
    await start([processor('mail', fail)], {});
    await failThree();
    expect(warningsOf('jobs.startAfterHooks')).toEqual([]);
  });

  it.each([
    ['awaits a job', resultOf],
    ['polls a job', (job: Job) => until(() => job.isCompleted())],
    ['polls a queue', () => until(async () => (await queue('pdf').getJobCountByTypes('waiting', 'active')) === 0)],
  ])('a hook that %s starts only that queue', async (_how, wait) => {
    const onApplicationBootstrap = async () => {
      await addMails(1);
      await wait(await queue('pdf').add('pdf', {}));
      started.push('hook ended');
    };
    await start([processor('mail'), processor('pdf')], { onApplicationBootstrap }, { jobs: { startAfterHooks: true } });
    await until(() => started.length === 3);
    expect(started).toEqual(['pdf', 'hook ended', 'mail']);
  });

  it.each(['no hook', 'an earlier hook'])('a health probe that %s has begun starts no job', async (origin) => {
    const begun = new Gate();
    let probed = origin === 'no hook' ? begun.opened.then(probe) : undefined;
    const onModuleInit = () => void (probed ??= begun.opened.then(probe));
    const onApplicationBootstrap = async () => {
      await addMails(1);
      begun.open();
      await probed;
      started.push('hook ended');
    };
    await start([processor('mail')], { onModuleInit, onApplicationBootstrap }, { defaults: '0.7' });
    expect(started[0]).toBe('hook ended');
  });

  it("a probe that looks like a hook's poll fails no job", async () => {
    let isReady = false;
    const onApplicationBootstrap = async () => {
      await addMails(5);
      await until(() => probe().then(() => started.length > 0));
      isReady = true;
    };
    await start([processor('mail', () => isReady || fail())], { onApplicationBootstrap }, { defaults: '0.7' });
    await until(async () => (await queue().getJobCountByTypes('completed', 'failed')) === 5);
    expect(await counts()).toEqual({ completed: 5, failed: 0, waiting: 0 });
  });

  it('a hook gets the error of the job that it awaits', async () => {
    const onApplicationBootstrap = async () => resultOf(await queue().add('mail', {}));
    const starting = start([processor('mail', fail)], { onApplicationBootstrap }, { defaults: '0.7' });
    await expect(starting).rejects.toThrow('the pool is closed');
  });

  it('a shutdown starts no job, although the startup hooks go on', async () => {
    const stopped = new Gate();
    const onModuleInit = async () => {
      await addMails(1);
      closing = server.close();
      await stopped.opened;
    };
    const onModuleDestroy = () => (stopped.open(), starting.then(() => sleep(MOMENT_MS)));
    const onApplicationBootstrap = () =>
      (late = new Worker('mail', async ({ name }) => started.push(name), { connection: app.get(MMMQ_CONNECTION) }));
    let late: Worker;
    const hooks = { onModuleInit, onApplicationBootstrap, onModuleDestroy, onApplicationShutdown: () => late.close() };
    await compile([], hooks, { defaults: '0.7' });
    const server = app.createNestApplication();
    const starting = server.init();
    await starting.then(close);
    expect(started).toEqual([]);
  });

  it('a failed hook starts no job', async () => {
    const hooks = { onApplicationBootstrap: () => addMails(1).then(fail) };
    await expect(start([processor('mail')], hooks, { defaults: '0.7' })).rejects.toThrow('the pool is closed');
    expect(started).toEqual([]);
  });
});

it.each(['onApplicationBootstrap', 'onModuleDestroy'])('%s can await a flow over two queues', async (hook) => {
  const awaitFlow = async () => {
    const flows = new FlowProducer({ connection: app.get(MMMQ_CONNECTION) });
    const { job } = await flows.add({ name: 'mail', queueName: 'mail', children: [{ name: 'pdf', queueName: 'pdf' }] });
    await resultOf(job).finally(() => flows.close());
  };
  await start([processor('mail'), processor('pdf')], { [hook]: awaitFlow }, { defaults: '0.7' });
  await close();
  expect(started).toEqual(['pdf', 'mail']);
});

it('a shutdown that starts jobs for a wait names the option against that once', async () => {
  const awaitJobs = async () => Promise.all((await addMails(3)).map(resultOf));
  await start([processor('mail')], { onModuleDestroy: () => awaitJobs().then(() => sleep(MOMENT_MS)) });
  await close();
  expect(warningsOf('jobs.drainAwaitedJobs: false')).toHaveLength(1);
});

it('a wait that holds a shutdown names the option against that, and can still end', async () => {
  const onModuleDestroy = async () => {
    await queue().pause();
    const result = resultOf(await queue().add('mail', {}));
    await until(() => warningsOf('set jobs.drainAwaitedJobs: false').length === 1);
    await queue().resume();
    await result;
  };
  await start([processor('mail')], { onModuleDestroy }, { ...NO_GRACE, jobs: { drainBeforeHooks: false } });
  await close();
  expect(started).toEqual(['mail']);
});

it('hooks can await jobs under fake timers', async () => {
  const awaitJob = async () => resultOf(await queue().add('mail', {}));
  const hooks = { onApplicationBootstrap: awaitJob, onModuleDestroy: awaitJob };
  jest.useFakeTimers();
  await start([processor('mail')], hooks, { defaults: '0.7' })
    .then(close)
    .finally(() => jest.useRealTimers());
  expect(started).toHaveLength(2);
});

it.each(['startAfterHooks', 'drainBeforeHooks', 'drainAwaitedJobs'])('jobs.%s must be a boolean', (name) => {
  expect(() => MmmqModule.forRoot({ jobs: { [name]: 'false' } })).toThrow(new RegExp(`jobs.${name}.*true or false`));
});

describe('during the shutdown hooks', () => {
  /** Runs `request` outside the context of a hook, while that hook waits for it. */
  async function whileClosing(processors: Provider[], request: () => Promise<void>, before?: () => unknown) {
    const [begun, ended] = [new Gate(), new Gate()];
    await start(processors, { onModuleDestroy: () => (begun.open(), ended.opened) }, NO_GRACE);
    await before?.();
    void close();
    await begun.opened.then(request).finally(() => ended.open());
  }

  it.each([
    ['awaited', resultOf],
    ['polled', (job: Job) => until(async () => (await job.getState()) === 'completed')],
  ])('%s jobs run, and no others', (_how, wait) =>
    whileClosing([processor('mail', undefined, { concurrency: 3 })], async () => {
      for (const job of (await addMails(10)).slice(0, 2)) await wait(job);
      await sleep(MOMENT_MS);
      expect(started).toHaveLength(2);
    }),
  );

  it("a dashboard's polls start no job", () =>
    whileClosing([processor('mail')], async () => {
      await addMails(1);
      for (let poll = 0; poll < 10; poll += 1) await (await queue().getJob('1')).getState().then(counts);
      await sleep(MOMENT_MS);
      expect(started).toEqual([]);
    }));

  it('hooks that log the backlog start no job', async () => {
    const log = async () => {
      await addMails(1);
      await Promise.all([counts(), queue().count(), queue().getWaitingCount(), queue().getWaiting()]);
      await sleep(MOMENT_MS);
    };
    await start([processor('mail')], { onModuleDestroy: () => log().then(log), beforeApplicationShutdown: log });
    await close();
    expect(started).toEqual([]);
  });

  it('a hook that polls until no job is active starts no job', async () => {
    const released = new Gate();
    const onModuleDestroy = async () => {
      await addMails(5).then(probe);
      released.open();
      await until(async () => (await queue().getActiveCount()) === 0);
    };
    await start([processor('mail', () => released.opened, { concurrency: 2 })], { onModuleDestroy }, NO_GRACE);
    await startMail().then(close);
    expect(started).toHaveLength(1);
  });

  it('a wait is rejected if the other process has paused its worker too', () =>
    whileClosing([processor('mail')], async () => {
      const other = new Worker('pdf', fail, { connection: mmmqConnection({ dir: './data' }) });
      try {
        await until(async () => (await queue('pdf').getWorkersCount()) === 1);
        await other.pause();
        let outcome: unknown;
        void resultOf(await queue('pdf').add('pdf', {})).catch((error) => (outcome = String(error)));
        await until(() => outcome !== undefined);
        expect(outcome).toEqual(SHUTTING_DOWN);
      } finally {
        await other.close();
      }
    }));

  it('an awaited job that fails goes back to its queue, and its wait is rejected', () =>
    whileClosing([processor('mail', fail)], async () => {
      const [job] = await addMails(10);
      expect(await resultOf(job).catch(String)).toEqual(SHUTTING_DOWN);
      expect([started.length, await counts()]).toEqual([1, { completed: 0, failed: 0, waiting: 10 }]);
      expect(warningsOf('jobs.drainBeforeHooks')).toEqual([expect.stringContaining('waitUntilFinished')]);
    }));

  it('a job whose own wait is rejected goes back to its queue', () =>
    whileClosing(
      [
        processor('mail', async () => resultOf(await queue('pdf').add('pdf', {}, { delay: 3_600_000 }))),
        processor('pdf'),
      ],
      async () => {
        await until(async () => (await queue().getActiveCount()) === 0);
        expect(await counts()).toEqual({ completed: 0, failed: 0, waiting: 1 });
      },
      startMail,
    ));

  it('a worker that the application has paused stays paused', () => {
    const mailer = processor('mail');
    return whileClosing([mailer], async () => {
      await app.get(mailer).worker.pause();
      expect([await resultOf(await queue().add('mail', {})).catch(String), started]).toEqual([SHUTTING_DOWN, []]);
    });
  });

  it('the log has named the option for a job that went back before them', () =>
    whileClosing(
      [processor('mail', () => new Gate().opened, { shutdownTimeoutMs: 0 })],
      async () => expect(warningsOf('jobs.drainBeforeHooks')).toContainEqual(expect.stringContaining('went back')),
      startMail,
    ));
});
