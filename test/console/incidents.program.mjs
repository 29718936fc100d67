// A shop whose mail server is away while the file `outage` exists. Its indexer and its exports never finish.
import { existsSync } from 'node:fs';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { EventEmitter2, EventEmitterModule } from '@nestjs/event-emitter';
import { Queue, Worker } from 'bullmq';
import { DurableOnEvent, MMMQ_CONNECTION, MmmqModule } from '../../dist/index.js';

const { store, port, orders } = JSON.parse(process.env.SETTINGS);
const HOUR_MS = 3_600_000;
const forever = () => new Promise(() => undefined);

class Shop {
  mailer({ id }) {
    if (existsSync('outage')) throw new Error(`the mail server refused order ${id}`);
  }

  invoices({ id }) {
    if (existsSync('outage') || id === 1) throw new Error(`order ${id} has no tax rate`);
  }

  indexer() {
    return forever();
  }
}
for (const name of ['mailer', 'invoices', 'indexer'])
  DurableOnEvent('order.placed', { name })(Shop.prototype, name, Object.getOwnPropertyDescriptor(Shop.prototype, name));

const listeners = {
  mailer: { backoff: { initialMs: HOUR_MS, maxMs: HOUR_MS } },
  invoices: { maxResends: 0 },
  indexer: { concurrency: 1, timeoutMs: HOUR_MS },
};
const mmmq = MmmqModule.forRoot({
  store,
  jobs: true,
  events: { listeners, shutdownGraceMs: 0 },
  console: { devSignIn: true, admin: { maxBacklogAgeMs: 1000 } },
});
class AppModule {}
Module({ imports: [EventEmitterModule.forRoot(), mmmq], providers: [Shop] })(AppModule);

const app = await NestFactory.create(AppModule, { logger: false, abortOnError: false, forceCloseConnections: true });
await app.enableShutdownHooks().listen(port, '127.0.0.1');
const connection = app.get(MMMQ_CONNECTION);
const queue = new Queue('exports', { connection });
await new Worker('exports', forever, { connection }).waitUntilReady();
for (let id = 1; id <= orders; id += 1) {
  await app.get(EventEmitter2).emitAsync('order.placed', { id });
  await queue.add('export', { id });
}
console.log('ready');
