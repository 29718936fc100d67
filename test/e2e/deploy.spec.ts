import { afterEach, describe, expect, it } from '@jest/globals';
// These hooks need open workers. Version 12.0.2 closes them in its own onModuleDestroy, and waits for their jobs.
import { BullModule, getQueueToken, Processor, WorkerHost } from 'nestjs-bullmq-12.0.0';
import {
  Controller,
  Get,
  Global,
  type INestApplication,
  Inject,
  Injectable,
  Module,
  type Provider,
  Scope,
} from '@nestjs/common';
import { EventEmitter2, OnEvent } from '@nestjs/event-emitter';
import { Cron, ScheduleModule, SchedulerRegistry } from '@nestjs/schedule';
import { Test } from '@nestjs/testing';
import { type Job, type Queue, QueueEvents, type Worker } from 'bullmq';
import {
  HealthModule,
  type MessageContext,
  MessageListener,
  MMMQ_CONNECTION,
  MmmqModule,
  Producer,
} from '../../src/index.js';
import { untilDelivered } from '../../src/application/testing/index.js';
import { Gate } from '../support/gate.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';

const LONG_MS = 60_000;
const open: INestApplication[] = [];
const warnings: string[] = [];
afterEach(async () => {
  for (const app of open.splice(0)) await app.close();
  warnings.length = 0;
});
const newDirectory = temporaryDirectories();

/** An application whose providers are in a global module, which Nest starts first and stops last. */
async function create(
  store: string,
  providers: Provider[],
  { shutdownGraceMs = LONG_MS, place = 'last', controllers = [], imports = [] } = {},
): Promise<INestApplication> {
  @Global()
  @Module({ imports: [BullModule.registerQueue({ name: 'mail' })], providers, controllers })
  class ShopModule {}
  const mmmq = MmmqModule.forRoot({ store, jobs: true, events: { shutdownGraceMs } });
  const all = place === 'last' ? [ShopModule, ...imports, mmmq] : [mmmq, ShopModule, ...imports];
  const logger = { log() {}, error() {}, warn: (line: string) => void warnings.push(line) };
  const module = await Test.createTestingModule({ imports: [...all, HealthModule] })
    .setLogger(logger)
    .compile();
  const app = module.createNestApplication();
  open.push(app);
  return app;
}

async function start(...parameters: Parameters<typeof create>): Promise<{ app: INestApplication; url: string }> {
  const app = await create(...parameters);
  await app.listen(0, '127.0.0.1');
  return { app, url: await app.getUrl() };
}

const mailOf = (app: INestApplication): Queue => app.get(getQueueToken('mail'));
const statusOf = async (url: string): Promise<number> =>
  (await fetch(url, { headers: { connection: 'close' } })).status;
const hooks = (useValue: object): Provider => ({ provide: 'hooks', useValue });

async function countsIn(store: string): Promise<object> {
  return mailOf((await start(store, [])).app).getJobCounts('completed', 'failed', 'waiting');
}

describe.each(['first', 'last'])('with MmmqModule as the %s import', (place) => {
  it.each(['DEFAULT', 'REQUEST'] as const)(
    'a shutdown ends the active job of a %s-scoped processor first, and starts no other',
    async (scope) => {
      const [job, request] = [new Gate(), new Gate()];
      const events: string[] = [];
      @Processor({ name: 'mail', scope: Scope[scope] })
      class Mailer extends WorkerHost {
        constructor(@Inject(Producer) private readonly producer: Producer) {
          super();
        }

        async process(): Promise<void> {
          events.push('job started');
          await job.opened;
          if (events.includes('pool closed')) throw new Error('the pool is closed');
          await this.producer.produce('mail.sent', 1);
          events.push('job ended');
        }
      }
      @Controller()
      class Slow {
        @Get('slow')
        async slow(): Promise<void> {
          events.push('request');
          await request.opened;
          await app.get(Producer).produce('order.created', 1);
          await mailOf(app).add('late', {});
        }
      }
      const store = await newDirectory();
      const pool = hooks({ onModuleDestroy: () => events.push('pool closed') });
      const { app, url } = await start(store, [Mailer, pool], { place, controllers: [Slow] });
      const response = statusOf(`${url}/slow`);
      await until(() => events.includes('request'));
      await mailOf(app).addBulk(Array.from({ length: 300 }, () => ({ name: 'receipt', data: {} })));
      await until(() => events.includes('job started'));

      const closed = app.close();
      const health = await Promise.all([statusOf(`${url}/health/ready`), statusOf(`${url}/health/live`)]).catch(String);
      job.open();
      await until(() => events.includes('pool closed'));
      request.open();
      await closed;

      expect(events).toEqual(['request', 'job started', 'job ended', 'pool closed']);
      expect([health, await response]).toEqual([[503, 200], 200]);
      expect(await countsIn(store)).toEqual({ completed: 1, failed: 0, waiting: 300 });
    },
  );

  it('a publish works before the hooks and in each of them', async () => {
    const names = [
      'onModuleInit',
      'onApplicationBootstrap',
      'onModuleDestroy',
      'beforeApplicationShutdown',
      'onApplicationShutdown',
    ];
    const store = await newDirectory();
    const publish = (name: string) => app.get(Producer).produce('hook.called', name);
    const app = await create(store, [hooks(Object.fromEntries(names.map((name) => [name, () => publish(name)])))], {
      place,
    });
    await publish('early');
    await (await app.init()).close();

    @Injectable()
    class Audit {
      readonly heard: string[] = [];
      @MessageListener('hook.called')
      hear(name: string): void {
        this.heard.push(name);
      }
    }
    const { app: next } = await start(store, [Audit]);
    await untilDelivered(next, { timeoutMs: LONG_MS });
    expect(next.get(Audit).heard).toEqual(['early', ...names]);
  });

  it('@Cron and @OnEvent stay on hook methods', async () => {
    @Injectable()
    class Cache {
      loads = 0;
      @Cron('0 0 1 1 *', { name: 'init' })
      @OnEvent('changed')
      onModuleInit(): void {
        this.loads += 1;
      }

      @Cron('0 0 1 1 *', { name: 'bootstrap' })
      @OnEvent('changed')
      onApplicationBootstrap(): void {
        this.loads += 1;
      }
    }
    @Module({ providers: [Cache] })
    class CacheModule {}
    const { app } = await start(await newDirectory(), [], { place, imports: [ScheduleModule.forRoot(), CacheModule] });
    await app.get(EventEmitter2).emitAsync('changed');
    expect([app.get(Cache).loads, ...app.get(SchedulerRegistry).getCronJobs().keys()]).toEqual([
      4,
      'init',
      'bootstrap',
    ]);
  });
});

describe('a job that outlasts the grace period', () => {
  async function closeDuringJob(options: object, onDestroy: (job: Gate, worker: Worker) => unknown): Promise<string> {
    const [started, job] = [new Gate(), new Gate()];
    @Processor('mail', options)
    class Mailer extends WorkerHost {
      async process(): Promise<void> {
        started.open();
        await job.opened;
      }

      onModuleDestroy = () => onDestroy(job, this.worker);
    }
    const store = await newDirectory();
    const { app } = await start(store, [Mailer], { shutdownGraceMs: 0 });
    await mailOf(app).add('receipt', {});
    await started.opened;
    await app.close();
    return store;
  }

  it('can be ended by a shutdown hook', async () => {
    const store = await closeDuringJob({}, (job) => job.open());
    expect(await countsIn(store)).toEqual({ completed: 1, failed: 0, waiting: 0 });
    expect(warnings).toContainEqual(expect.stringMatching(/^jobs of mail are still active.*shutdownTimeoutMs/));
  });

  it("does not hold up a hook's close(true)", async () => {
    const store = await closeDuringJob({}, (_job, worker) => worker.close(true));
    expect(await countsIn(store)).toMatchObject({ completed: 0, failed: 0 });
  });

  it("is awaited by a hook's pause(), but not by pause(true)", async () => {
    const events: string[] = [];
    await closeDuringJob({}, async (job, worker) => {
      worker.on('completed', () => events.push('job ended'));
      await worker.pause(true);
      job.open();
      await worker.pause();
      events.push('pool closed');
    });
    expect(events).toEqual(['job ended', 'pool closed']);
  });

  it('goes back to its queue before the hooks, with shutdownTimeoutMs', async () => {
    const store = await closeDuringJob({ shutdownTimeoutMs: 50 }, (job) => job.open());
    expect(await countsIn(store)).toEqual({ completed: 0, failed: 0, waiting: 1 });
  });
});

describe('a worker that the application controls', () => {
  async function startMailer(job: Gate, onDestroy: (worker: Worker, events: string[]) => unknown) {
    const events: string[] = [];
    @Processor('mail')
    class Mailer extends WorkerHost {
      async process(): Promise<void> {
        events.push('job started');
        await job.opened;
        events.push('job ended');
      }

      onModuleDestroy = () => onDestroy(this.worker, events);
    }
    const { app, url } = await start(await newDirectory(), [Mailer]);
    return { app, url, events, worker: app.get(Mailer).worker };
  }

  it('ends its active job before the hooks, although it is paused already', async () => {
    const job = new Gate();
    const { app, url, events, worker } = await startMailer(job, (_worker, seen) => seen.push('pool closed'));
    await mailOf(app).add('receipt', {});
    await until(() => events.includes('job started'));
    await worker.pause(true);

    const closed = app.close();
    const status = await statusOf(`${url}/health/ready`).catch(String);
    job.open();
    await closed;
    expect([status, ...events]).toEqual([503, 'job started', 'job ended', 'pool closed']);
  });

  it('runs the job of a shutdown hook that resumes it', async () => {
    const job = new Gate();
    job.open();
    const { app, events } = await startMailer(job, async (worker, seen) => {
      if (worker.closing !== undefined) return;
      await worker.resume();
      await mailOf(app).add('receipt', {});
      await until(() => seen.includes('job ended'));
    });
    await app.close();
    expect(events).toEqual(['job started', 'job ended']);
  });
});

describe('waitUntilFinished', () => {
  async function resultOfJob(app: INestApplication, onAdded?: () => void): Promise<unknown> {
    const events = new QueueEvents('mail', { connection: app.get(MMMQ_CONNECTION) });
    const job = await mailOf(app).add('receipt', {});
    onAdded?.();
    return job.waitUntilFinished(events).finally(() => events.close());
  }

  it('works in a startup hook', async () => {
    @Processor('mail')
    class Mailer extends WorkerHost {
      result: unknown;
      process = async ({ name }: Job) => name;
      onApplicationBootstrap = async () => (this.result = await resultOfJob(app));
    }
    const app = await create(await newDirectory(), [Mailer]);
    expect((await app.init()).get(Mailer).result).toBe('receipt');
  });

  it('is rejected in a request that would hold up the shutdown', async () => {
    const added = new Gate();
    @Controller()
    class Waiting {
      @Get()
      wait(): Promise<unknown> {
        return resultOfJob(app, () => added.open()).catch(String);
      }
    }
    const { app, url } = await start(await newDirectory(), [], { shutdownGraceMs: 0, controllers: [Waiting] });
    const response = fetch(url, { headers: { connection: 'close' } });
    await added.opened;
    await app.close();
    expect(await (await response).text()).toContain('the application is shutting down');
  });
});

it('keeps the success of a listener that ends after its signal has aborted', async () => {
  let calls = 0;
  @Injectable()
  class Slow {
    @MessageListener('order.created')
    async bill(_order: unknown, { signal }: MessageContext): Promise<void> {
      calls += 1;
      if (calls === 1) await new Promise((resolve) => signal.addEventListener('abort', () => setTimeout(resolve, 20)));
    }
  }
  const store = await newDirectory();
  const { app } = await start(store, [Slow], { shutdownGraceMs: 0 });
  await app.get(Producer).produce('order.created', 1);
  await until(() => calls === 1);
  await app.close();
  await untilDelivered((await start(store, [Slow])).app, { timeoutMs: LONG_MS });
  expect(calls).toBe(1);
});

it('closes the workers and queues after a failed startup', async () => {
  @Processor('mail')
  class Mailer extends WorkerHost {
    async process(): Promise<void> {}
    onApplicationBootstrap = () => Promise.reject(new Error('no mail server'));
  }
  const app = await create(await newDirectory(), [Mailer]);
  await expect(app.init()).rejects.toThrow('no mail server');
  expect([app.get(Mailer).worker.closing, mailOf(app).closing]).not.toContain(undefined);
});

it('starts once for a testing module and its application, and says why it cannot start after a close', async () => {
  const imports = [MmmqModule.forRoot({ store: await newDirectory() })];
  const module = await (await Test.createTestingModule({ imports }).compile()).init();
  await (await module.createNestApplication().init()).close();
  await expect(module.createNestApplication().init()).rejects.toThrow('compile the testing module again');
});
