// A replica with cron methods. Each appends its starts and ends to the file `runs` in the working directory.
import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DurableCron, MmmqModule } from '../../dist/index.js';

const POLL_MS = 20;
const { options, reportCron = '0 9 29 2 *' } = JSON.parse(process.env.SETTINGS);

/** The run lasts as long as the file `hold-<method>` exists. */
async function run(method) {
  const note = (step) =>
    appendFileSync('runs', `${JSON.stringify({ method, step, pid: process.pid, at: Date.now() })}\n`);
  note('start');
  while (existsSync(`hold-${method}`)) await setTimeout(POLL_MS);
  note('end');
}

class Tasks {
  tick() {
    return run('tick');
  }

  async report() {
    await run('report');
    throw new Error('the table sales is missing');
  }
}
for (const [name, cron] of Object.entries({ tick: '@secondly', report: reportCron }))
  DurableCron(cron, { name })(Tasks.prototype, name, Object.getOwnPropertyDescriptor(Tasks.prototype, name));

class AppModule {}
Module({ imports: [MmmqModule.forRoot(options)], providers: [Tasks] })(AppModule);

const app = await NestFactory.create(AppModule, { logger: ['error', 'warn'] });
await app.enableShutdownHooks().listen(0, '127.0.0.1');
console.log('ready');
