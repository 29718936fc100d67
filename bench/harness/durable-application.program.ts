import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { CqrsModule, EventBus } from '@nestjs/cqrs';
import { EventEmitter2, EventEmitterModule, OnEvent } from '@nestjs/event-emitter';
import { DurableEventsHandler, DurableOnEvent, MessageListener, MmmqModule, Producer } from 'mmmq';
import { serveCalls } from './called-program.js';
import { programInput } from './program.js';

export interface DurableRun {
  readonly store: string;
  readonly way: 'produce' | 'emitAsync' | 'publish' | 'emit' | 'emitWithoutMmmq';
}

export interface DurableCalls {
  /** Publishes for about that long, and waits until every event is handled. */
  run(ms: number): Promise<{ handled: number; tookMs: number }>;
}

const PUBLISHERS = 64;
const { store, way } = programInput<DurableRun>();
/** Each publisher waits until its event is handled, so no backlog grows. */
const waiting = new Map<string, () => void>();
const onHandled = ({ orderId }: OrderPlaced): void => waiting.get(orderId)?.();
const key = ({ orderId }: OrderPlaced): string => orderId;

class OrderPlaced {
  readonly email = 'customer@example.com';
  readonly at = new Date();
  readonly items = ['book', 'lamp', 'desk'].map((sku) => ({ sku, quantity: 2, cents: 1999 }));

  constructor(readonly orderId: string) {}
}

@Injectable()
@DurableEventsHandler(OrderPlaced, { name: 'cqrs', key })
class Handlers {
  @MessageListener('order.produced', { name: 'listener' })
  @DurableOnEvent('order.stored', { name: 'emitter', key })
  @OnEvent('order.noted')
  handle(event: OrderPlaced): void {
    onHandled(event);
  }
}

const mmmq = way === 'emitWithoutMmmq' ? [] : [MmmqModule.forRoot({ store, events: { delivery: { order: 'key' } } })];

@Module({ imports: [EventEmitterModule.forRoot(), CqrsModule.forRoot(), ...mmmq], providers: [Handlers] })
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] });
const publish = publisher();

function publisher(): (event: OrderPlaced) => unknown {
  const [emitter, bus] = [app.get(EventEmitter2), app.get(EventBus)];
  if (way === 'emitAsync') return (event) => emitter.emitAsync('order.stored', event);
  if (way === 'publish') return (event) => bus.publish(event);
  if (way !== 'produce') return (event) => emitter.emit('order.noted', event);
  const producer = app.get(Producer);
  return (event) => producer.produce('order.produced', event, { key: key(event) });
}

serveCalls<DurableCalls>({
  async run(ms) {
    const startMs = performance.now();
    let handled = 0;
    const loop = async (orderId: string): Promise<void> => {
      do {
        const arrival = new Promise<void>((resolve) => waiting.set(orderId, resolve));
        await publish(new OrderPlaced(orderId));
        await arrival;
        handled += 1;
      } while (performance.now() - startMs < ms);
    };
    await Promise.all(Array.from({ length: PUBLISHERS }, (_, index) => loop(`order-${index}`)));
    return { handled, tookMs: performance.now() - startMs };
  },
});
