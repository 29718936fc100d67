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
];
