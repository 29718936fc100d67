import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { getQueueToken } from '@nestjs/bullmq';
import type { INestApplication } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { type Queue, QueueEvents } from 'bullmq';
import { TopicQueueService } from 'mmmq';
import { untilDelivered } from 'mmmq/testing';
import request from 'supertest';
import { DataSource } from 'typeorm';
import { AppModule } from './app.module.js';
import { INVOICES } from './invoices.processor.js';
import { orderPlaced } from './order-placed.topic.js';
import { Order } from './order.entity.js';

const TEA = { item: 'tea', email: 'ann@example.com' };
const WAIT = { timeoutMs: 30_000 };

describe('POST /orders', () => {
  let app: INestApplication;
  let invoices: Queue;
  let invoiceEvents: QueueEvents;

  before(async () => {
    const module = await Test.createTestingModule({ imports: [AppModule] }).compile();
    app = module.createNestApplication();
    await app.listen(0, '127.0.0.1');
    invoices = app.get(getQueueToken(INVOICES));
    invoiceEvents = new QueueEvents(INVOICES, { connection: invoices.opts.connection });
    await invoiceEvents.waitUntilReady();
  });

  after(async () => {
    await invoiceEvents.close();
    await app.close();
  });

  async function countStored(): Promise<object> {
    await untilDelivered(app, WAIT);
    return {
      orders: await app.get(DataSource).manager.count(Order),
      events: app.get(TopicQueueService).topicQueue(orderPlaced.name)?.count,
      jobs: await invoices.getJobCountByTypes('waiting', 'active', 'completed', 'failed'),
    };
  }

  it('mails, packs and invoices a paid order', async () => {
    const server = request(app.getHttpServer());
    const { body } = await server
      .post('/orders')
      .send({ ...TEA, card: 'valid' })
      .expect(201);

    await untilDelivered(app, WAIT); // both listeners have finished
    const job = await invoices.getJob(`order-${body.id}`);
    const invoice = await job?.waitUntilFinished(invoiceEvents, WAIT.timeoutMs); // and so has the job

    assert.equal(invoice, `invoice-${body.id}.pdf`);
    await server
      .get(`/orders/${body.id}`)
      .expect(200, { id: body.id, ...TEA, isMailed: true, isPacked: true, invoice });
  });

  it('leaves no order, event or job if the card is declined', async () => {
    const stored = await countStored();
    await request(app.getHttpServer())
      .post('/orders')
      .send({ ...TEA, card: 'declined' })
      .expect(402);
    assert.deepEqual(await countStored(), stored);
  });
});
