import { randomUUID } from 'node:crypto';
import { Body, Controller, Headers, HttpException, Post, ServiceUnavailableException } from '@nestjs/common';
import { ProduceError, Producer, ProduceRefusedError, type Receipt } from 'mmmq/producer';
import { NewOrder } from './new-order.dto.js';

@Controller('orders')
export class OrdersController {
  constructor(private readonly producer: Producer) {}

  /**
   * Accepts an order once its message is on disk: in the broker or, if the broker is down, in the shop's spool.
   * A client that got no response can retry with the same `Idempotency-Key` without creating a second order.
   */
  @Post()
  async create(
    @Body() { express = false, ...order }: NewOrder,
    @Headers('idempotency-key') id: string = randomUUID(),
  ): Promise<Receipt> {
    // Order is kept only within a topic, so an express order can overtake standard ones.
    const topic = express ? 'order.express' : 'order.standard';
    try {
      // The order id is the message id, so the broker stores the order once, however often it is sent.
      return await this.producer.produce(topic, { id, ...order }, { id });
    } catch (error) {
      throw toHttpError(error);
    }
  }
}

function toHttpError(error: unknown): unknown {
  // The key is invalid, or was used for a different order.
  if (error instanceof ProduceRefusedError && error.field === 'id')
    return new HttpException(error.reason, error.status);
  if (error instanceof ProduceError)
    return new ServiceUnavailableException(`the order was not accepted; retry with the key ${error.id}`);
  return error;
}
