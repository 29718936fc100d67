// One of two workers on a directory. It must run unchanged on every later version.
// Its cron method appends its steps to the file `steps`. One run renames the file `block` to `blocked`, and then blocks
// the event loop until that is removed.
import { appendFileSync, existsSync, renameSync } from 'node:fs';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';

const { root, options } = JSON.parse(process.env.SETTINGS);
const { currentHandler, DurableCron, MmmqModule } = await import(`${root}/index.js`);

const POLL_MS = 50;

function note(step) {
  // 0.6.0 has no `currentHandler`.
  appendFileSync('steps', `${JSON.stringify({ step, pid: process.pid, dueAt: currentHandler?.().dueAt })}\n`);
}

class Reports {
  run() {
    if (!existsSync('block')) return note('runs');
    renameSync('block', 'blocked');
    note('blocks');
    while (existsSync('blocked')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_MS);
    note('ends');
  }
}
const descriptor = Object.getOwnPropertyDescriptor(Reports.prototype, 'run');
DurableCron('* * * * * *', { name: 'report' })(Reports.prototype, 'run', descriptor);

class AppModule {}
const mmmq = MmmqModule.forRoot({ store: { dir: 'data', reserveBytes: 0 }, ...options });
Module({ imports: [mmmq], providers: [Reports] })(AppModule);

const logger = { log: console.log, warn: console.log, error: console.log };
await NestFactory.createApplicationContext(AppModule, { logger });
console.log('the worker is ready');
