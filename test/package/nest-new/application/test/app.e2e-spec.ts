import { createHash, randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import type { INestApplication } from '@nestjs/common';
import type { AbstractHttpAdapter } from '@nestjs/core';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { Test } from '@nestjs/testing';
import { OperationsModule } from 'mmmq';
import { BrokerExpressAdapter } from 'mmmq/express';
import { migrateInbox } from 'mmmq/inbox';
import { migrateOutbox } from 'mmmq/outbox';
import { Producer, ProducerModule } from 'mmmq/producer';
import { withMemoryStorage } from 'mmmq/testing';
import request from 'supertest';
import { AppModule, PORT } from '../src/app.module';
import { Journal } from '../src/orders';
import { ShopModule } from '../src/shop.module';
import { useOtherSubpaths } from '../src/subpaths';
import { testDoubles } from './doubles';

const ADAPTERS: [string, () => AbstractHttpAdapter][] = [
  ['Express', () => new ExpressAdapter()],
  ['BrokerExpressAdapter', () => new BrokerExpressAdapter()],
  ['Fastify', () => new FastifyAdapter()],
];

describe.each(ADAPTERS)('on %s', (_name, newAdapter) => {
  let app: INestApplication;
  let journal: Journal;
  let closing: Promise<void> | undefined;

  const post = (path: string, body: object) => request(app.getHttpServer()).post(path).send(body);

  beforeEach(async () => {
    const module = await Test.createTestingModule({ imports: [AppModule] }).compile();
    app = module.createNestApplication(newAdapter(), { logger: false });
    await app.listen(PORT, '127.0.0.1');
    journal = app.get(Journal);
    closing = undefined;
  });
  afterEach(() => closing ?? app.close());

  it('takes an order from the producer through the broker to the listener', async () => {
    await post('/orders', { id: 7 }).expect(201, { outcome: 'acknowledged' });
    await journal.written('Order 7 from order.created');
    await request(app.getHttpServer()).get('/health/ready').expect(200);
  });

  it('validates and guards the listener', async () => {
    for (const [offset, id] of ['x', 13, 8].entries()) {
      const { body } = await post('/messages', { topic: 'order.paid', content: { id } }).expect(200);
      expect(body).toMatchObject({ acknowledgement: 'ACK', offset });
    }
    await journal.written('Order 8 from order.paid');
    expect(journal.lines).toEqual(['Order 8 from order.paid']);
  });

  it('lets a listener finish before the providers close', async () => {
    await post('/messages', { topic: 'slow', content: 1 }).expect(200);
    await journal.written('started');
    closing = app.close();
    // Time for the journal to close too early.
    await setTimeout(50);
    journal.write('may finish');
    await closing;
    expect(journal.lines).toEqual(['started', 'may finish', 'finished', 'closed']);
  });
});

it.each(ADAPTERS)('can be operated on %s', async (_name, newAdapter) => {
  const tokens = [
    { name: 'ops', sha256: createHash('sha256').update('secret').digest('hex'), scopes: ['admin', 'publish:**'] },
  ];
  const imports = [AppModule, OperationsModule.forRoot({ path: '/mmmq', auth: { tokens } })];
  const app = (await Test.createTestingModule({ imports }).compile()).createNestApplication(newAdapter(), {
    logger: false,
  });
  await app.listen(PORT, '127.0.0.1');
  try {
    const message = { topic: 'note', content: 1 };
    await request(app.getHttpServer()).post('/messages').send(message).expect(401);
    const operator = request.agent(app.getHttpServer()).auth('secret', { type: 'bearer' });
    await operator.post('/messages').send(message).expect(200);
    expect((await operator.post('/mmmq/admin/v1/topics/note/purge').send({ confirm: 'note' })).body.messages).toBe(1);
    await operator.get('/mmmq/metrics').expect(/^mmmq_published_total 1$/m);
    for (const page of ['console/', 'docs'])
      await operator.get(`/mmmq/${page}`).expect(200).expect('content-type', /html/);
  } finally {
    await app.close();
  }
});

it.each(ADAPTERS)('runs MmmqModule with its console on %s', async (_name, newAdapter) => {
  const module = await withMemoryStorage(Test.createTestingModule({ imports: [ShopModule] })).compile();
  const app = module.createNestApplication(newAdapter(), { logger: false });
  await app.listen(PORT, '127.0.0.1');
  try {
    await app.get(Producer).produce('order.created', { id: 7 });
    await app.get(Journal).written('listener: no card for order 7');
    const operator = request.agent(app.getHttpServer());
    await operator.get('/mmmq/admin/v1/topics/order.created/messages/0').expect(200);
    await operator.get('/mmmq/console/').expect(200).expect('content-type', /html/);
  } finally {
    await app.close();
  }
});

it('keeps two producers apart that differ only in their options', async () => {
  const imports = ['http://127.0.0.1:1', 'http://127.0.0.1:2'].map((broker) => ProducerModule.forRoot({ broker }));
  const module = await Test.createTestingModule({ imports }).compile();
  expect(new Set(module.get(Producer, { each: true, strict: false })).size).toBe(2);
  await module.close();
});

it('can use the other subpaths', async () => {
  expect(await useOtherSubpaths()).toMatchObject({ depth: 1, offset: 0, rows: [{ one: 1 }], contracts: true });
});

it('can load an optional package that is an ES module', async () => {
  const schema = `outbox_${randomUUID().slice(0, 8)}`;
  expect(await migrateOutbox(process.env['DATABASE_URL'] ?? '', schema)).toContain('0001_outbox');
  expect(await migrateInbox(process.env['DATABASE_URL'] ?? '', schema)).toContain('0001_inbox');
});

describe('an application with test doubles', testDoubles);
