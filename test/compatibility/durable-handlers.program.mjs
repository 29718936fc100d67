// An application as the manual of 0.6.0 has it. It must run unchanged on every later version.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { CqrsModule, EventBus } from '@nestjs/cqrs';
import { EventEmitter2, EventEmitterModule } from '@nestjs/event-emitter';

const { root, store, isPublisher } = JSON.parse(process.env.SETTINGS);
const { DurableCron, DurableEventsHandler, DurableOnEvent, MmmqModule, Reject } = await import(`${root}/index.js`);

class Item {
  constructor(order, cents) {
    Object.assign(this, { order, cents });
  }
}

/** No handler lists it. */
class Coupon {
  code = 'spring';

  toJSON() {
    return 'a coupon';
  }
}

class Order {
  placedAt = new Date(0);
  tags = new Map([['gift', new Set([undefined])]]);
  $class = Buffer.from('é');
  coupon = new Coupon();
  items = [new Item(this, 2n), new Item(this, 3n)];

  get total() {
    return this.items.reduce((sum, { cents }) => sum + cents, 0n);
  }
}

class OrderShipped {
  id = 7;
}

/** The publisher is killed while each handler has an event in a call, and the mailer has another waiting. */
async function handle(...facts) {
  if (isPublisher) await new Promise(() => {});
  console.log(`got ${facts.join(' ')}`);
}

class Mailer {
  onOrder(order, note) {
    const { total, placedAt, tags, $class, coupon, items } = order;
    const isWhole = items[1] instanceof Item && items[1].order === order && tags.get('gift').has(undefined);
    return handle(note, total, placedAt.getUTCFullYear(), $class, coupon.code, isWhole);
  }

  sendDigest() {
    throw new Reject('no recipients');
  }
}
const decorate = (method, decorator) =>
  decorator(Mailer.prototype, method, Object.getOwnPropertyDescriptor(Mailer.prototype, method));
decorate('onOrder', DurableOnEvent('order.*', { name: 'mailer', classes: [Order, Item], key: () => 'one' }));
decorate('sendDigest', DurableCron('0 0 29 2 *', { name: 'digest' }));

class Tracker {
  handle(event) {
    return handle('shipped', event.id, event instanceof OrderShipped);
  }
}
DurableEventsHandler(OrderShipped, { name: 'tracker' })(Tracker);

class AppModule {}
Module({
  imports: [
    EventEmitterModule.forRoot({ wildcard: true }),
    CqrsModule.forRoot(),
    MmmqModule.forRoot({ store, console: { guards: [{ canActivate: () => true }] } }),
  ],
  providers: [Mailer, Tracker],
})(AppModule);

const app = await NestFactory.create(AppModule, { logger: ['error'] });
app.enableShutdownHooks();
await app.listen(0, '127.0.0.1');
if (isPublisher) {
  for (const note of ['first', 'second']) await app.get(EventEmitter2).emitAsync('order.created', new Order(), note);
  await app.get(EventBus).publish(new OrderShipped());
}
console.log(`ready on ${await app.getUrl()}`);
