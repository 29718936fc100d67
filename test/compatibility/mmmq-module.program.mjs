// An application as the manual of 0.5.0 has it. It must run unchanged on every later version.
import { AsyncLocalStorage } from 'node:async_hooks';
import { BullModule, getQueueToken, Processor, WorkerHost } from '@nestjs/bullmq';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { EventEmitter2, OnEvent } from '@nestjs/event-emitter';
import { Client } from 'pg';

const { root, store, work, orders } = JSON.parse(process.env.SETTINGS);
const { MessageListener, MmmqModule, pgTransaction, Producer, Reject, withoutTransaction } = await import(
  `${root}/index.js`
);
const hasDatabase = store.startsWith('postgres');
const tenants = new AsyncLocalStorage();
const transactions = new AsyncLocalStorage();

class Listeners {
  onCreated({ id }) {
    console.log(`got event ${id} of ${tenants.getStore()}`);
  }

  onAttempted({ id }) {
    throw new Reject(`attempt ${id}`);
  }

  onStarted() {
    console.log('heard the emitter');
  }
}
const decorate = (method, decorator) =>
  decorator(Listeners.prototype, method, Object.getOwnPropertyDescriptor(Listeners.prototype, method));
decorate('onCreated', MessageListener('order.created', { name: 'orders' }));
decorate('onAttempted', MessageListener('order.attempted', { name: 'attempts' }));
// The application does not import EventEmitterModule.
decorate('onStarted', OnEvent('shop.started'));

class Mailer extends WorkerHost {
  async process({ data }) {
    console.log(`got job ${data.id} of ${tenants.getStore()}`);
  }
}
Processor('mail')(Mailer);

class AppModule {}
Module({
  imports: [
    MmmqModule.forRootAsync({
      jobs: { removeOnComplete: { count: 10 } },
      console: { guards: [{ canActivate: () => true }] },
      useFactory: () => ({
        store,
        work,
        events: { retention: { policies: [{ patterns: ['**'], maxAgeMs: 86_400_000 }] } },
        context: {
          capture: () => ({ tenant: tenants.getStore() }),
          restore: ({ tenant }, run) => tenants.run(tenant, run),
        },
        ...(hasDatabase && { currentTransaction: () => transactions.getStore() }),
        onError: (error, { kind }) => console.log(`got ${kind} error ${error.message}`),
      }),
    }),
    BullModule.registerQueue({ name: 'mail' }),
  ],
  providers: [Listeners, Mailer],
})(AppModule);

const app = await NestFactory.create(AppModule, { logger: ['error'] });
app.enableShutdownHooks();
await app.listen(0, '127.0.0.1');
app.get(EventEmitter2).emit('shop.started');

async function place(id) {
  await app.get(Producer).produce('order.created', { id });
  await app.get(getQueueToken('mail')).add('receipt', { id });
  await withoutTransaction(() => app.get(Producer).produce('order.attempted', { id }));
}

async function placeInTransaction(id) {
  const client = new Client({ connectionString: store });
  await client.connect();
  await client.query('BEGIN');
  await transactions.run(pgTransaction(client), () => place(id));
  await client.query(id === 'declined' ? 'ROLLBACK' : 'COMMIT');
  await client.end();
}

for (const id of orders) await tenants.run('acme', hasDatabase ? placeInTransaction : place, id);
console.log(`ready on ${await app.getUrl()}`);
