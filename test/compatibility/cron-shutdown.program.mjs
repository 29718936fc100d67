// Applications that close during a cron run. They must run unchanged on every later version.
// It runs the named programs side by side, and prints the log and the steps of each.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';

const { root, names, endedByHook } = JSON.parse(process.env.SETTINGS);
const { DurableCron, MmmqModule } = await import(`${root}/index.js`);

const GRACE_MS = 50;

async function until(condition) {
  while (!condition()) await sleep(10);
}

/** Closes the application once `work` has started. `work` can see whether the shutdown and its hook have begun. */
async function closeDuring(work, options, hook = 'onModuleDestroy') {
  const steps = [];
  const state = { isClosing: false, hasHookRun: false };
  class Imports {
    async run() {
      steps.push('start');
      await work(state);
      steps.push('end');
    }

    [hook]() {
      steps.push('hook');
      state.hasHookRun = true;
    }
  }
  const descriptor = Object.getOwnPropertyDescriptor(Imports.prototype, 'run');
  DurableCron('* * * * * *', { name: 'import', ...options })(Imports.prototype, 'run', descriptor);
  class AppModule {}
  const mmmq = MmmqModule.forRoot({ store: `./${randomUUID()}`, events: { shutdownGraceMs: GRACE_MS } });
  Module({ imports: [mmmq], providers: [Imports] })(AppModule);
  const logger = { log: () => undefined, warn: console.log, error: console.log };
  const app = await NestFactory.createApplicationContext(AppModule, { logger, abortOnError: false });
  await until(() => steps.includes('start'));
  state.isClosing = true;
  await app.close();
  await until(() => steps.includes('end'));
  return steps;
}

const untilHook = (state) => until(() => state.hasHookRun);

async function pastGracePeriod(state) {
  await until(() => state.isClosing);
  await sleep(10 * GRACE_MS);
}

const PROGRAMS = {
  'onModuleDestroy ends the run': () => closeDuring(untilHook, endedByHook),
  'beforeApplicationShutdown ends the run': () => closeDuring(untilHook, endedByHook, 'beforeApplicationShutdown'),
  'a long run needs what a hook closes': () => closeDuring(pastGracePeriod, { waitForCompletion: true }),
};

await Promise.all(names.map(async (name) => console.log(`${name}: ${JSON.stringify(await PROGRAMS[name]())}`)));
