// An application as the manual of 0.7.0 has it. It must run unchanged on every later version.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { EventEmitter2, EventEmitterModule } from '@nestjs/event-emitter';

const { root, store, work, isNextBuild } = JSON.parse(process.env.SETTINGS);
const { currentHandler, DurableCron, DurableOnEvent, MmmqModule, Reject } = await import(`${root}/index.js`);

/** Only a codec can store it. */
class Money {
  #cents;

  constructor(cents) {
    this.#cents = cents;
  }

  toString() {
    return String(this.#cents);
  }
}

/** No handler lists it. */
class Customer {
  id = 7;
  name = 'Ada';
  hash = 'secret';

  toJSON() {
    return { name: this.name };
  }
}

class Rate {
  percent = 19;
}
Rate.prototype[Symbol.toStringTag] = 'Rate';

class Line {
  count = 2;

  double() {
    return this.count * 2;
  }
}

// The next build's minifier swaps the names, so only the stored marks tell the two classes apart.
Object.defineProperty(Rate, 'name', { value: isNextBuild ? 'b' : 'a' });
Object.defineProperty(Line, 'name', { value: isNextBuild ? 'a' : 'b' });

/** In the first build, every booking fails and every cron run hangs. */
class Accounts {
  book({ amount, customer, rate, line }, note) {
    const { event, id, attempt } = currentHandler();
    console.log(`booking ${note} as ${id}`);
    if (!isNextBuild) throw new Error('the bank is down');
    const classes = [amount instanceof Money, rate instanceof Rate, line instanceof Line];
    const values = [String(amount), customer, customer.id, rate.percent, line.double()];
    console.log(`booked ${JSON.stringify({ note, event, attempt, classes, values })}`);
  }

  audit(_invoice, note) {
    if (note === 'invalid') throw new Reject('no such invoice');
    console.log(`audited ${note}`);
  }

  async sendDigest() {
    const { id, dueAt } = currentHandler();
    console.log(`digest ${id} due ${dueAt.toISOString()}`);
    if (!isNextBuild) await new Promise(() => {});
  }
}
const decorate = (method, decorator) =>
  decorator(Accounts.prototype, method, Object.getOwnPropertyDescriptor(Accounts.prototype, method));
decorate('book', DurableOnEvent('paid', { name: 'ledger', classes: [Rate, Line], key: () => 'one' }));
decorate('audit', DurableOnEvent('checked', { name: 'auditor', classes: [Rate, Line] }));
decorate('sendDigest', DurableCron('0 0 29 2 *', { name: 'digest' }));

class AppModule {}
Module({
  imports: [
    EventEmitterModule.forRoot(),
    MmmqModule.forRoot({
      defaults: '0.7',
      store,
      work,
      codecs: [{ name: 'money', type: Money, encode: String, decode: (text) => new Money(BigInt(text)) }],
      // The store records this rule. A version that read it as another one would doubt that an event was handled.
      events: { listeners: { auditor: { ttlMs: 86_400_000, expired: 'drop' } } },
      console: { guards: [{ canActivate: () => true }] },
    }),
  ],
  providers: [Accounts],
})(AppModule);

const app = await NestFactory.create(AppModule, { logger: ['error'] });
app.enableShutdownHooks();
app.getHttpAdapter().post('/emit/:event/:note', async ({ params }, response) => {
  const invoice = { amount: new Money(999n), customer: new Customer(), rate: new Rate(), line: new Line() };
  await app.get(EventEmitter2).emitAsync(params.event, invoice, params.note);
  response.end();
});
await app.listen(0, '127.0.0.1');
console.log(`ready on ${await app.getUrl()}`);
