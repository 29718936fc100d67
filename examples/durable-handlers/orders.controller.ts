import { randomUUID } from 'node:crypto';
import { Body, Controller, ParseIntPipe, Post } from '@nestjs/common';
import { EventBus } from '@nestjs/cqrs';
import { EventEmitter2 } from '@nestjs/event-emitter';
import { OrderPlaced } from './order-placed.event.js';

/** The publisher does not know mmmq. Most applications have only one of these two libraries. */
@Controller('orders')
export class OrdersController {
  constructor(
    private readonly emitter: EventEmitter2,
    private readonly eventBus: EventBus,
  ) {}

  @Post()
  async place(@Body('email') email: string, @Body('cents', ParseIntPipe) cents: number): Promise<{ id: string }> {
    const event = new OrderPlaced(randomUUID(), email, cents);
    // Each call resolves when the event is stored. The handlers run afterwards.
    await this.emitter.emitAsync('order.placed', event);
    await this.eventBus.publish(event);
    return { id: event.orderId };
  }
}
