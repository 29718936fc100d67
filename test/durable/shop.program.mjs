// An application with two durable handlers. It publishes in the way that its argument names.
import { writeSync } from 'node:fs';
import { ClsPluginTransactional, TransactionHost } from '@nestjs-cls/transactional';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { AggregateRoot, CqrsModule, EventBus, EventPublisher } from '@nestjs/cqrs';
import { EventEmitter2, EventEmitterModule } from '@nestjs/event-emitter';
import {
  DurableEventsHandler,
  DurableOnEvent,
  MmmqModule,
  pgTransaction,
  TopicQueueService,
  trackTransactions,
  withTransaction,
} from 'mmmq';
import { ClsModule } from 'nestjs-cls';
import { Client } from 'pg';

const { store, way, work = false, hangs = false } = JSON.parse(process.argv[2]);
const print = (line) => writeSync(1, `${line}\n`);
const die = () => process.kill(process.pid, 'SIGKILL');

class Placed {
  constructor(id) {
    this.id = id;
  }

  get label() {
    return this.id;
  }
}

class Rushed extends Placed {}
const Emitted = way === 'new class' ? Rushed : Placed;

class Handlers {
  async handle({ label }) {
    print(`handled ${label}`);
    if (hangs) await new Promise(() => undefined);
  }
}
const method = Object.getOwnPropertyDescriptor(Handlers.prototype, 'handle');
DurableOnEvent('placed', { name: 'mailer', classes: [Placed, Emitted] })(Handlers.prototype, 'handle', method);
DurableEventsHandler(Placed, { name: 'projection' })(Handlers);

async function inTransaction(run) {
  const client = new Client(store.postgres.url);
  await client.connect();
  await client.query('BEGIN');
  try {
    await run(client);
    await client.query('COMMIT');
  } catch (error) {
    await client.query('ROLLBACK');
    throw error;
  }
}

const wrapWithTransaction = (_options, run, setClient) =>
  inTransaction((client) => {
    setClient(client);
    return run();
  });
const untracked = { optionsFactory: () => ({ wrapWithTransaction, getFallbackInstance: () => undefined }) };
const adapter = way === 'untracked' ? untracked : trackTransactions(untracked);
const currentTransaction = () => (txHost.isTransactionActive() ? pgTransaction(txHost.tx) : undefined);

class AppModule {}
Module({
  imports: [
    EventEmitterModule.forRoot(),
    CqrsModule.forRoot(),
    ClsModule.forRoot({ plugins: [new ClsPluginTransactional({ adapter })] }),
    MmmqModule.forRoot({
      store,
      work,
      // A handler must get the events from before its first worker all the same.
      events: { delivery: { start: 'end' } },
      currentTransaction: way === 'untracked' || way === 'trackTransactions' ? currentTransaction : undefined,
      onError: ({ message }) => print(`onError: ${message}`),
    }),
  ],
  providers: [Handlers],
})(AppModule);
const app = await NestFactory.createApplicationContext(AppModule, { logger: ['warn'] });
const [emitter, bus, txHost] = [EventEmitter2, EventBus, TransactionHost].map((token) => app.get(token));

const AWAITABLE = {
  emitAsync: (event) => emitter.emitAsync('placed', event),
  publish: (event) => bus.publish(event),
  publishAll: (event) => bus.publishAll([event]),
  commit(event) {
    const order = app.get(EventPublisher).mergeObjectContext(new (class extends AggregateRoot {})());
    order.apply(event);
    return order.commit();
  },
};
const TRANSACTIONS = {
  trackTransactions: (run) => txHost.withTransaction(run),
  withTransaction: (run) => inTransaction((client) => withTransaction(pgTransaction(client), run)),
};
const emit = (id) => emitter.emit('placed', new Emitted(id));
const nextTurn = () => new Promise(setImmediate);
const rejected = ({ message }) => print(`rejected: ${message}`);
const UNSTORABLE = () => undefined;

if (way in AWAITABLE) {
  void AWAITABLE[way](new Placed(UNSTORABLE));
  await AWAITABLE[way](new Placed(UNSTORABLE)).catch(rejected);
  await nextTurn();
  await AWAITABLE[way](new Placed(way));
  die();
} else if (way in TRANSACTIONS) {
  const transact = TRANSACTIONS[way];
  await transact(async () => {
    emit('rolled back');
    throw new Error('declined');
  }).catch(rejected);
  await transact(async () => {
    emit(UNSTORABLE);
    await AWAITABLE.emitAsync(new Placed('failed'));
  }).catch(rejected);
  await new Promise((resolve) => {
    void transact(async () => {
      resolve(await AWAITABLE.emitAsync(new Placed('never committed')));
      await new Promise(() => undefined);
    });
  });
  await transact(async () => {
    emit(way);
    void AWAITABLE.commit(new Placed(`${way} with cqrs`));
  });
  die();
} else if (way === 'untracked') {
  for (const id of [way, `${way} again`]) await txHost.withTransaction(() => AWAITABLE.emitAsync(new Placed(id)));
  die();
} else if (way === 'one write') {
  const topics = app.get(TopicQueueService);
  emit(way);
  while (!topics.topicQueues().some(({ count }) => count > 0)) await nextTurn();
  die();
} else if (way === 'shutdown') {
  emit(UNSTORABLE);
  emit(way);
  await app.close();
  die();
} else {
  emit(way);
  app.enableShutdownHooks();
  print('ready');
}
