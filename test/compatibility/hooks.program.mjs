// Applications with lifecycle hooks and requests in flight. They must run unchanged on every later version.
// It runs the named programs side by side, and prints what each has seen.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Global, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { EventEmitter2, EventEmitterModule, OnEvent } from '@nestjs/event-emitter';
import { createObserveModule } from '@nestjs/observe';
import { QueueEvents, Worker } from 'bullmq';
// The version of those releases' time. 12.0.2 closes the workers before Nest waits for open requests.
import { BullModule, getQueueToken, Processor, WorkerHost } from 'nestjs-bullmq-12.0.0';

const { root, names, database, hooksFirst } = JSON.parse(process.env.SETTINGS);
const { BrokerModule, messageOf, MMMQ_CONNECTION, MmmqModule, Producer, TopicQueueService } = await import(
  `${root}/index.js`
);
const { mmmqConnection } = await import(`${root}/jobs/bullmq/index.js`);

const QUIET = { logger: false, abortOnError: false };
const LONG_MS = 60_000;
/** Without a grace period, 0.6.0 rejected every wait after one second. */
const SLOW_JOB_MS = 2_000;
/** Long enough for a shutdown to reach its hooks, unless something holds it up. */
const MOMENT_MS = 200;

async function until(condition) {
  while (!(await condition())) await sleep(10);
}

function moduleOf(metadata) {
  class AppModule {}
  Module(metadata)(AppModule);
  return AppModule;
}

function processor(queue, process, options = {}) {
  class Own extends WorkerHost {
    process = process;
  }
  Processor(queue, options)(Own);
  return Own;
}

const hooks = (useValue) => ({ provide: 'hooks', useValue });

/** An application with two queues. Each request adds a mail and awaits it. */
class Shop {
  store = `./${randomUUID()}`;
  waits = 0;
  isClosing = false;

  async start(providers, options = {}) {
    const mmmq = MmmqModule.forRoot({
      store: this.store,
      jobs: true,
      events: { shutdownGraceMs: LONG_MS },
      ...options,
    });
    const imports = [mmmq, BullModule.registerQueue({ name: 'mail' }, { name: 'pdf' })];
    this.app = await NestFactory.create(moduleOf({ imports, providers }), QUIET);
    this.app.use((_request, response) =>
      this.resultOf('mail').then(
        () => response.sendStatus(200),
        () => response.sendStatus(500),
      ),
    );
    this.mail = this.app.get(getQueueToken('mail'));
    await this.app.listen(0, '127.0.0.1');
  }

  async resultOf(queue) {
    const events = new QueueEvents(queue, { connection: this.app.get(MMMQ_CONNECTION), lastEventId: '0' });
    const job = await this.app.get(getQueueToken(queue)).add('job', {});
    this.waits += 1;
    return job.waitUntilFinished(events).finally(() => events.close());
  }

  async closeDuringRequests(count) {
    const url = await this.app.getUrl();
    const responses = Array.from({ length: count }, () => fetch(url, { headers: { connection: 'close' } }));
    await until(() => this.waits === count);
    await this.close();
    return (await Promise.all(responses)).map(({ status }) => status);
  }

  /** @returns the counts of the mails at the next start */
  async closeDuringJobs(count) {
    await this.mail.addBulk(Array.from({ length: count }, () => ({ name: 'job', data: {} })));
    await until(async () => (await this.mail.getActiveCount()) > 0);
    await this.close();
    await this.start([]);
    return this.mail.getJobCounts('completed', 'failed', 'waiting').finally(() => this.close());
  }

  close() {
    this.isClosing = true;
    return this.app.close();
  }

  /** A job that ends during the shutdown. */
  lateJob = () => until(() => this.isClosing).then(() => sleep(MOMENT_MS));
}

async function publishWithPassword(secrets, { isGlobal = false, providers = [] } = {}) {
  const secretsModule = moduleOf({ providers: [hooks(secrets), ...providers], exports: ['hooks'] });
  if (isGlobal) Global()(secretsModule);
  const url = Object.assign(new URL(database), { password: '' }).href;
  const schema = `s_${randomUUID().slice(0, 8)}`;
  const broker = BrokerModule.forRootAsync({
    imports: [secretsModule],
    inject: ['hooks'],
    useFactory: (loaded) => ({
      engine: 'postgres',
      postgres: { url, schema, timeoutMs: LONG_MS, password: () => loaded.password },
    }),
  });
  const app = await NestFactory.createApplicationContext(moduleOf({ imports: [broker] }), QUIET);
  return publish(app.get(TopicQueueService)).finally(() => app.close());
}

const publish = async (topics) => (await topics.append(messageOf({ topic: 'order.created', content: 1 }))).offset;

const secretsWith = (password) => ({
  password,
  onModuleInit() {
    this.password = new URL(database).password;
  },
});

const PROGRAMS = {
  async 'an instrument wraps the emitter'(shop) {
    let calls = 0;
    class Cache {
      clear() {
        calls += 1;
      }
    }
    OnEvent('changed')(Cache.prototype, 'clear', Object.getOwnPropertyDescriptor(Cache.prototype, 'clear'));
    const imports = [EventEmitterModule.forRoot(), MmmqModule.forRoot({ store: shop.store })];
    // Only the package's module starts an agent.
    const options = { ...QUIET, instrument: createObserveModule().ObserveInstrument };
    const app = await NestFactory.createApplicationContext(moduleOf({ imports, providers: [Cache] }), options);
    await app.get(EventEmitter2).emitAsync('changed');
    await app.close();
    return calls;
  },

  async "requests await the jobs of another application's worker"(shop) {
    await shop.start([processor('mail', shop.lateJob)], { work: false, events: { shutdownGraceMs: 0 } });
    const slow = ({ id }) => shop.lateJob().then(() => sleep(id === '1' ? SLOW_JOB_MS : 0));
    const worker = new Worker('mail', slow, { connection: mmmqConnection({ dir: shop.store }) });
    await worker.waitUntilReady();
    return shop.closeDuringRequests(2).finally(() => worker.close());
  },

  async 'requests await the jobs of an own worker'(shop) {
    await shop.start([processor('mail', shop.lateJob)]);
    return shop.closeDuringRequests(5);
  },

  async 'an active job awaits a job of another queue'(shop) {
    const mailer = processor('mail', () => shop.lateJob().then(() => shop.resultOf('pdf')));
    // The queues close after the hooks, and would reject the wait.
    const onModuleDestroy = () => shop.app.get(mailer).worker.close();
    await shop.start([mailer, processor('pdf', async () => 'pdf'), hooks({ onModuleDestroy })]);
    return shop.closeDuringJobs(1);
  },

  async 'a hook polls until its queue is empty'(shop) {
    const send = ({ id }) => shop.lateJob().then(() => id === '3' && Promise.reject(new Error('no such address')));
    const onModuleDestroy = () => until(async () => (await shop.mail.getJobCountByTypes('waiting', 'active')) === 0);
    await shop.start([processor('mail', send), hooks({ onModuleDestroy })]);
    return shop.closeDuringJobs(5);
  },

  async 'a hook tells a long job to return'(shop) {
    let isTold = false;
    const mailer = processor('mail', () => until(() => isTold), { shutdownTimeoutMs: LONG_MS });
    await shop.start([mailer, hooks({ onModuleDestroy: () => (isTold = true) })], hooksFirst);
    return shop.closeDuringJobs(1);
  },

  'an imported module loads the password': () => publishWithPassword(secretsWith(undefined)),

  'a global module replaces a wrong password': () => publishWithPassword(secretsWith('unset'), { isGlobal: true }),

  'the first hook publishes, with a password function'() {
    const useFactory = (topics) => ({ onModuleInit: () => publish(topics) });
    const providers = [{ provide: 'first', inject: [TopicQueueService], useFactory }];
    return publishWithPassword({ password: new URL(database).password }, { isGlobal: true, providers });
  },

  async 'every hook publishes'(shop) {
    const offsets = [];
    const hook = async () => offsets.push((await shop.app.get(Producer).produce('hook.called', 1)).offset);
    const startup = { onModuleInit: hook, onApplicationBootstrap: hook };
    const shutdown = { onModuleDestroy: hook, beforeApplicationShutdown: hook, onApplicationShutdown: hook };
    await shop.start([hooks({ ...startup, ...shutdown })]);
    await shop.close();
    return offsets;
  },

  async 'a startup hook waits for the effect of a job'(shop) {
    let hasRun = false;
    const onApplicationBootstrap = () => shop.mail.add('job', {}).then(() => until(() => hasRun));
    await shop.start([processor('mail', async () => (hasRun = true)), hooks({ onApplicationBootstrap })]);
    await shop.close();
    return hasRun;
  },

  async 'a hook closes the pool and logs the backlog'(shop) {
    let isPoolOpen = true;
    const send = () => shop.lateJob().then(() => isPoolOpen || Promise.reject(new Error('the pool is closed')));
    const onModuleDestroy = async () => {
      isPoolOpen = false;
      await shop.mail.getJobCounts();
      await sleep(MOMENT_MS);
    };
    await shop.start([processor('mail', send, { shutdownTimeoutMs: LONG_MS }), hooks({ onModuleDestroy })]);
    return shop.closeDuringJobs(20);
  },

  async 'a job outlasts shutdownTimeoutMs'(shop) {
    let isPoolOpen = true;
    const mailer = processor('mail', () => until(() => !isPoolOpen), { shutdownTimeoutMs: MOMENT_MS });
    await shop.start([mailer, hooks({ onModuleDestroy: () => (isPoolOpen = false) })]);
    return shop.closeDuringJobs(1);
  },

  async 'a hook resumes its worker'(shop) {
    const mailer = processor('mail', shop.lateJob);
    const onModuleDestroy = async () => {
      await shop.app.get(mailer).worker.resume();
      await until(async () => (await shop.mail.getCompletedCount()) === 3);
    };
    await shop.start([mailer, hooks({ onModuleDestroy })]);
    return shop.closeDuringJobs(3);
  },

  async 'a request awaits a job that has no worker'(shop) {
    await shop.start([], { events: { shutdownGraceMs: 0 } });
    return shop.closeDuringRequests(1);
  },
};

await Promise.all(
  names.map(async (name) => console.log(`${name}: ${JSON.stringify(await PROGRAMS[name](new Shop()).catch(String))}`)),
);
