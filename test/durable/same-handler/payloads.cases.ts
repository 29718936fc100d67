import { AggregateRoot, EventPublisher } from '@nestjs/cqrs';
import { DateTime } from 'luxon';
import { HASH, LIBRARIES } from '../library-values.js';
import type { Case } from './comparison.js';

const libraries = Object.entries(LIBRARIES);

class User {
  readonly hash = HASH;

  toJSON(): object {
    return {};
  }
}

/** A case with one event for one handler. */
const sending =
  (event: unknown, read: (event) => unknown, options = {}): Case['application'] =>
  ({ OnEvent, see }) => {
    class Handler {
      @OnEvent('sent')
      handle(arrived: unknown): void {
        see(read(arrived));
      }
    }
    return { providers: [Handler], options, publish: ({ emitter }) => emitter.emitAsync('sent', event) };
  };

const aggregate = (defaults: '0.7' | undefined): Case => ({
  title: `an aggregate's events may hold the aggregate, with the defaults of ${defaults ?? '0.6'}`,
  application: ({ EventsHandler, see }) => {
    class Created {
      constructor(readonly order: unknown) {}
    }
    class Order extends AggregateRoot {
      constructor(readonly id: number) {
        super();
        this.apply(new Created(this));
      }
    }
    @EventsHandler(Created, { classes: [Order] })
    class Projection {
      handle({ order }): void {
        see([order.id, order instanceof Order]);
      }
    }
    const publish = ({ app }) => {
      const publisher = app.get(EventPublisher);
      publisher.mergeObjectContext(new Order(1)).commit();
      new (publisher.mergeClassContext(Order))(2).commit();
    };
    return { providers: [Projection], options: { defaults }, publish };
  },
  sees: [
    [1, true],
    [2, true],
  ],
  warns: /args\[0].order is an aggregate, whose copy cannot apply or publish events/,
});

export const cases: Case[] = [
  {
    title: 'the values of libraries read right and hide their password hashes, listed or not',
    application: ({ OnEvent, name, see }) => {
      const samples = libraries.map(([library, { sample }]) => ({ library, ...sample() }));
      const providers = samples.map(({ library, classes }, index) => {
        class Listed {
          @OnEvent(library, { name: `${name}-${index}`, classes })
          handle(event: unknown): void {
            see([library, 'listed', LIBRARIES[library].read(event)]);
          }
        }
        return Listed;
      });
      class Unlisted {
        @OnEvent('*')
        handle(event: unknown, library: string): void {
          see([library, 'unlisted', LIBRARIES[library].read(event)]);
        }
      }
      return {
        providers: [...providers, Unlisted],
        emitterOptions: { wildcard: true },
        publish: ({ emitter }) =>
          Promise.all(samples.map(({ library, event }) => emitter.emitAsync(library, event, library))),
      };
    },
    sees: libraries.flatMap(([library, { reads }]) => ['listed', 'unlisted'].map((how) => [library, how, reads])),
    warns: /args\[0].userId is an instance of ObjectId, and arrives as the result of its toJSON, which is a string/,
  },
  {
    title: 'a value with a codec has its methods',
    application: sending(
      { at: DateTime.fromISO('2026-03-28T12:00', { zone: 'Europe/Berlin' }) },
      ({ at }) => at.plus({ days: 1 }).toISO(),
      {
        defaults: undefined,
        codecs: [
          {
            name: 'date-time',
            type: DateTime,
            encode: (at) => ({ ms: at.toMillis(), zone: at.zoneName }),
            decode: ({ ms, zone }) => DateTime.fromMillis(ms, { zone }),
          },
        ],
      },
    ),
    sees: ['2026-03-29T12:00:00.000+02:00'],
  },
  {
    title: 'with the defaults of 0.6, toJSON is lost, and the warning names the remedy',
    application: sending({ user: new User() }, ({ user }) => JSON.stringify(user), { defaults: undefined }),
    sees: ['{}'],
    differs: { sees: [JSON.stringify({ hash: HASH })], message: /args\[0].user .*toJSON is lost.*defaults: '0.7'/ },
  },
  {
    title: 'a relation that MikroORM has not populated arrives as ids, and a warning names it',
    application: (kit) => {
      const { event } = LIBRARIES['MikroORM'].sample();
      event.user.pets.populated(false);
      return sending(event, ({ user }) => user.pets[0].name ?? user.pets[0])(kit);
    },
    sees: ['Rex'],
    differs: { sees: [1], message: /args\[0].user has the relation pets, of which toJSON keeps only ids/ },
  },
  aggregate('0.7'),
  aggregate(undefined),
];
