import { Inject } from '@nestjs/common';
import { EventEmitter2 } from '@nestjs/event-emitter';
import type { Case } from './comparison.js';

export const cases: Case[] = [
  {
    title: 'the handler gets all arguments of an emit, and a cqrs event with its class',
    application: ({ OnEvent, EventsHandler, name, see }) => {
      class Placed {
        readonly id = 7;
      }
      @EventsHandler(Placed)
      class Projection {
        handle(event: Placed): void {
          see([event instanceof Placed, event.id]);
        }

        @OnEvent('order.paid', { name: `${name}-paid` })
        paid(...args: unknown[]): void {
          see(args);
        }
      }
      return {
        providers: [Projection],
        publish: ({ emitter, bus }) => [emitter.emit('order.paid', 7, new Date(0)), bus.publish(new Placed())],
      };
    },
    sees: [
      [true, 7],
      [7, new Date(0)],
    ],
  },
  {
    title: 'a wildcard handler reads emitter.event',
    application: ({ OnEvent, see }) => {
      class Audit {
        constructor(@Inject(EventEmitter2) private readonly emitter: { event: string }) {}

        @OnEvent('order.*')
        record(id: number): void {
          see(`${this.emitter.event} ${id}`);
        }
      }
      return {
        emitterOptions: { wildcard: true },
        providers: [Audit],
        publish: ({ emitter }) => [emitter.emit('order.placed', 1), emitter.emit(['order', 'paid'], 2)],
      };
    },
    sees: ['order.placed 1', 'order.paid 2'],
  },
];
