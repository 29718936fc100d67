import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { EventEmitter2, EventEmitterModule } from '@nestjs/event-emitter';
import { Test, type TestingModule } from '@nestjs/testing';
import { Decimal } from '@prisma/client/runtime/index-browser';
import * as current from '../../src/index.js';
import { releasedSource } from '../queues/support/released-source.js';
import { PostgresServer } from '../support/postgres-server.js';
import { untilTrue } from '../support/until.js';

const RELEASE_0_6 = 'f633f18a';
const TIMEOUT_MS = 180_000;

const running = new Set<TestingModule>();
/** Nest has one logger for all applications of a process. */
const logged: unknown[] = [];
let postgres: PostgresServer;

beforeAll(async () => {
  postgres = await PostgresServer.start();
});
afterAll(async () => {
  for (const app of running) await app.close();
  await postgres.stop();
});

async function start({ DurableOnEvent, MmmqModule }: typeof current, options: current.MmmqOptions) {
  const [seen, failures] = [[], []] as unknown[][];
  class Ledger {
    @DurableOnEvent('paid', { name: 'ledger', classes: [Decimal] })
    book(value: unknown): void {
      seen.push(value instanceof Decimal ? value.toFixed(2) : value);
    }
  }
  const imports = [
    EventEmitterModule.forRoot(),
    MmmqModule.forRoot({ ...options, onError: (error) => failures.push(error) }),
  ];
  const record = (message: unknown) => logged.push(message);
  const app = await Test.createTestingModule({ imports, providers: [Ledger] })
    .setLogger({ log: () => undefined, warn: record, error: record })
    .compile();
  running.add(app);
  await app.init();
  const emit = (value: unknown) => app.get(EventEmitter2).emitAsync('paid', value);
  return { seen, failures, emit, stop: () => running.delete(app) && app.close() };
}

describe('a rolling deploy from 0.6.0', () => {
  it(
    'leaves an event with a codec to the new release, and lets the old one handle the result of toJSON',
    async () => {
      const store = await postgres.createDatabase();
      const old = await start(await import(join((await releasedSource(RELEASE_0_6)).root, 'index.js')), { store });
      await old.emit(new Decimal(1));
      await untilTrue(() => old.seen.length === 1);
      // The name of the class, which the old release knows, must not make it read the value as that class.
      const codecs = [{ name: Decimal.name, type: Decimal, encode: String, decode: (text) => new Decimal(text) }];
      const options = { store, defaults: '0.7', codecs } as const;
      const web = await start(current, { ...options, work: false });
      await web.emit(new Decimal(2));
      await web.emit({ id: 7, hash: 'secret', toJSON: () => ({ name: 'Ada' }) });
      await untilTrue(
        () => old.seen.length > 1 && (old.failures.length > 0 || /end of the deploy/.test(logged.join())),
      );
      await old.stop();

      expect([old.seen, old.failures]).toEqual([['1.00', { id: 7, name: 'Ada' }], []]);
      const worker = await start(current, options);
      await untilTrue(() => worker.seen.length > 0);
      expect([worker.seen, worker.failures]).toEqual([['2.00'], []]);
    },
    TIMEOUT_MS,
  );
});
