import { setTimeout } from 'node:timers/promises';
import { Injectable } from '@nestjs/common';
import type { IEventHandler } from '@nestjs/cqrs';
import { DurableCron, DurableEventsHandler, DurableOnEvent } from 'mmmq';
import { OrderPlaced } from './order-placed.event.js';

/** Stands for a slow mail server or database, so that a deploy finds work in progress. */
const WORK_MS = Number(process.env['WORK_MS'] ?? 3000);

@Injectable()
export class Mailer {
  @DurableOnEvent('order.placed', { name: 'mailer' }) // was @OnEvent('order.placed')
  async confirm({ orderId, email, total }: OrderPlaced): Promise<void> {
    if (email.endsWith('.invalid')) throw new Error(`there is no mailbox ${email}`);
    await setTimeout(WORK_MS);
    console.log(`mailed order ${orderId} of ${total} to ${email}`);
  }
}

@DurableEventsHandler(OrderPlaced, { name: 'ledger' }) // was @EventsHandler(OrderPlaced)
export class Ledger implements IEventHandler<OrderPlaced> {
  async handle({ orderId, total, placedAt }: OrderPlaced): Promise<void> {
    await setTimeout(WORK_MS);
    console.log(`booked order ${orderId} of ${total} for ${placedAt.getFullYear()}`);
  }
}

@Injectable()
export class Reports {
  @DurableCron(process.env['REPORT_CRON'] ?? '*/10 * * * * *', { name: 'report' }) // was @Cron(…)
  async send(): Promise<void> {
    console.log(`starting the report at ${new Date().toISOString()}`);
    await setTimeout(WORK_MS);
    console.log('sent the report');
  }
}
