// Applications that are in `waitUntilFinished` when they shut down. They must run unchanged on every later version.
// It runs the named programs side by side, and prints what each has seen.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { BullModule, getQueueToken, Processor, WorkerHost } from '@nestjs/bullmq';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { FlowProducer, QueueEvents, Worker } from 'bullmq';

const { root, names, activeOnly } = JSON.parse(process.env.SETTINGS);
const { MMMQ_CONNECTION, MmmqModule } = await import(`${root}/index.js`);
const { mmmqConnection } = await import(`${root}/jobs/bullmq/index.js`);

const LONG_MS = 60_000;
const HOUR_MS = 3_600_000;
/** Long enough for a worker that is wrongly running to take a job. */
const MOMENT_MS = 200;
/** Without a grace period, a wait that looks stuck is rejected after one second. */
const SLOW_MS = 2_500;
/** The same takes five seconds if its worker may only be late. */
const RATE_WINDOW_MS = 6_000;
/** A check for stalled jobs may come later still. */
const STALL_CHECK_MS = 7_000;
const NO_GRACE = { events: { shutdownGraceMs: 0 } };
const HOOKS_FIRST = { ...NO_GRACE, jobs: { drainBeforeHooks: false } };
const NO_WORK = { ...NO_GRACE, work: false };

/** Adds the option that rejects a stuck wait without a minute's delay, if the version has it. */
const rejecting = (options) =>
  activeOnly.jobs ? { ...options, jobs: { ...options.jobs, ...activeOnly.jobs } } : options;

async function until(condition) {
  while (!(await condition())) await sleep(10);
}

/** An application with a processor for `mail`, and none for `pdf`. */
class Shop {
  store = `./${randomUUID()}`;
  started = 0;
  isClosing = false;
  isClosed = false;
  /** What closes after the application. */
  opened = [];

  /** @param send each job first waits for the shutdown to begin */
  async start(options, { send, processor = {}, ...hooks } = {}) {
    const process = async () => {
      this.started += 1;
      await until(() => this.isClosing).then(() => sleep(MOMENT_MS));
      await send?.();
    };
    class Mailer extends WorkerHost {
      process = process;
    }
    Processor('mail', processor)(Mailer);
    const events = { shutdownGraceMs: LONG_MS };
    class AppModule {}
    Module({
      imports: [
        MmmqModule.forRoot({ store: this.store, jobs: true, events, ...options }),
        BullModule.registerQueue({ name: 'mail' }, { name: 'pdf' }),
      ],
      providers: [Mailer, { provide: 'hooks', useValue: hooks }],
    })(AppModule);
    this.app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    [this.mail, this.pdf] = ['mail', 'pdf'].map((name) => this.app.get(getQueueToken(name)).setMaxListeners(0));
    this.events = { mail: this.open(QueueEvents, 'mail'), pdf: this.open(QueueEvents, 'pdf') };
  }

  open(Class, ...args) {
    const opened = new Class(...args, { connection: this.app.get(MMMQ_CONNECTION), lastEventId: '0' });
    this.opened.push(opened);
    return opened;
  }

  /** A worker of another application. */
  async otherWorker(options) {
    const worker = new Worker('pdf', async () => 'pdf', {
      connection: mmmqConnection({ dir: this.store }),
      ...options,
    });
    this.opened.push(worker);
    await until(async () => (await this.pdf.getWorkersCount()) === 1);
    return worker;
  }

  /** That worker comes back after a wait for its job has begun to look stuck. */
  restartWorker(afterMs = 3 * SLOW_MS) {
    const start = () => new Worker('pdf', async () => 'pdf', { connection: mmmqConnection({ dir: this.store }) });
    setTimeout(() => this.isClosed || this.opened.push(start()), afterMs);
  }

  /** Adds a job that a worker of another application takes, and never renews or ends. */
  async abandonedJob() {
    const worker = new Worker('pdf', null, {
      connection: mmmqConnection({ dir: this.store }),
      lockDuration: MOMENT_MS,
    });
    const job = await this.pdf.add('job', {});
    await worker.getNextJob('token');
    await worker.close(true);
    return job;
  }

  /** Returns when the first is active. */
  async addMails(length) {
    const jobs = await this.mail.addBulk(Array.from({ length }, () => ({ name: 'job', data: {} })));
    await until(() => this.started > 0);
    return jobs;
  }

  wait = (job) => job.waitUntilFinished(this.events[job.queueName]);

  /** Shuts down while a hook awaits the job that `add` returns. */
  async outcomeOf(options, add) {
    let [job, outcome] = [];
    const onModuleDestroy = async () => {
      outcome = await this.wait(await (typeof job === 'function' ? job() : job)).then(
        () => 'finished',
        ({ message }) => (message.includes('shutting down') ? 'rejected' : message),
      );
    };
    await this.start(options, { onModuleDestroy });
    job = await add();
    await this.close();
    return outcome;
  }

  async close() {
    this.isClosing = true;
    await this.app.close();
    this.isClosed = true;
    await Promise.all(this.opened.map((each) => each.close()));
  }
}

/** Each adds a job that cannot run. */
const IMPOSSIBLE = {
  'has no worker': (shop) => shop.pdf.add('job', {}),
  async 'is due in an hour'(shop) {
    await shop.otherWorker();
    return shop.pdf.add('job', {}, { delay: HOUR_MS });
  },
  async 'is in a paused queue'(shop) {
    await Promise.all([shop.otherWorker(), shop.pdf.pause()]);
    return shop.pdf.add('job', {});
  },
  async 'has a paused worker'(shop) {
    await (await shop.otherWorker()).pause();
    return shop.pdf.add('job', {});
  },
  async 'has a child without a worker'(shop) {
    await shop.otherWorker();
    const flow = { name: 'job', queueName: 'pdf', children: [{ name: 'job', queueName: 'scan' }] };
    return (await shop.open(FlowProducer).add(flow)).job;
  },
};

const PROGRAMS = {
  async 'nothing awaits the waits for 400 jobs'(shop) {
    let [isPoolOpen, metClosedPool] = [true, 0];
    const send = () => isPoolOpen || (metClosedPool += 1);
    await shop.start(activeOnly, { send, onModuleDestroy: () => ((isPoolOpen = false), sleep(MOMENT_MS)) });
    for (const job of await shop.addMails(400)) void shop.wait(job).then(() => 'notified');
    await shop.close();
    return { started: shop.started, metClosedPool };
  },

  async 'nothing awaits the wait for a job that is due in an hour'(shop) {
    await shop.start();
    await shop.addMails(5);
    void shop.wait(await shop.mail.add('job', {}, { delay: HOUR_MS }));
    await shop.close();
    return shop.started;
  },

  async 'a hook awaits waits that have begun earlier'(shop) {
    await shop.start({}, { onModuleDestroy: () => Promise.all(notified) });
    const notified = (await shop.addMails(3)).map(async (job) => void (await shop.wait(job)));
    await shop.close();
    return shop.started;
  },

  async 'a wait without a catch is open during a slow hook'(shop) {
    await shop.start(rejecting(HOOKS_FIRST), { onModuleDestroy: () => sleep(SLOW_MS) });
    void shop.wait(await shop.pdf.add('job', {})).then(() => 'notified');
    await shop.close();
    return 'closed';
  },

  'with drainBeforeHooks: false, a hook awaits a job that is due soon': (shop) =>
    shop.outcomeOf(rejecting(HOOKS_FIRST), () => () => shop.mail.add('job', {}, { delay: SLOW_MS })),

  'a hook awaits the job of a dead worker': (shop) =>
    shop.outcomeOf(NO_GRACE, async () => {
      await shop.open(Worker, 'pdf', async () => 'pdf').pause();
      return shop.abandonedJob();
    }),

  'another worker recovers that job': (shop) =>
    shop.outcomeOf(rejecting(NO_GRACE), async () => {
      const job = await shop.abandonedJob();
      const worker = await shop.otherWorker({ autorun: false });
      return () => (setTimeout(() => worker.run(), STALL_CHECK_MS), job);
    }),

  async 'a hook awaits a job that awaits the next one in its queue'(shop) {
    let isRejected = false;
    const send = async () => shop.wait(await shop.mail.add('job', {}));
    const onModuleDestroy = () => shop.wait(job).catch(() => (isRejected = true));
    await shop.start({ ...NO_GRACE, ...activeOnly }, { send, onModuleDestroy });
    const [job] = await shop.addMails(1);
    await shop.close();
    return { started: shop.started, isRejected };
  },

  'with work: false, a hook awaits a job under a rate limit': (shop) =>
    shop.outcomeOf(rejecting(NO_WORK), async () => {
      await shop.otherWorker({ limiter: { max: 1, duration: RATE_WINDOW_MS } });
      return () => shop.pdf.add('job', {}).then(() => shop.pdf.add('job', {}));
    }),

  'with drainBeforeHooks: false, a hook awaits a job whose worker restarts': (shop) =>
    shop.outcomeOf(HOOKS_FIRST, () => () => (shop.restartWorker(), shop.pdf.add('job', {}))),

  'with work: false, a hook awaits a job whose queue is paused for a while': (shop) =>
    shop.outcomeOf(NO_WORK, async () => {
      await Promise.all([shop.otherWorker(), shop.pdf.pause()]);
      return () => (setTimeout(() => shop.isClosed || shop.pdf.resume(), SLOW_MS), shop.pdf.add('job', {}));
    }),

  'with drainAwaitedJobs: false, a hook does not wait for a later worker': (shop) =>
    shop.outcomeOf(rejecting(HOOKS_FIRST), () => () => (shop.restartWorker(LONG_MS / 2), shop.pdf.add('job', {}))),

  async 'an active job awaits a job whose worker restarts'(shop) {
    let outcome = 'rejected';
    async function send() {
      shop.restartWorker();
      await shop.wait(await shop.pdf.add('job', {}));
      outcome = 'finished';
    }
    await shop.start(NO_GRACE, { send, processor: { shutdownTimeoutMs: LONG_MS } });
    await shop.addMails(1);
    await shop.close();
    return outcome;
  },
};
for (const [which, add] of Object.entries(IMPOSSIBLE))
  for (const [mode, options] of Object.entries({ 'work: false': NO_WORK, 'drainBeforeHooks: false': HOOKS_FIRST }))
    PROGRAMS[`with ${mode}, a hook awaits a job that ${which}`] = (shop) => shop.outcomeOf(options, () => add(shop));

await Promise.all(
  names.map(async (name) => console.log(`${name}: ${JSON.stringify(await PROGRAMS[name](new Shop()).catch(String))}`)),
);
