import { Inject, Injectable, Module, type OnApplicationShutdown, type OnModuleInit, Scope } from '@nestjs/common';
import { NestFactory, REQUEST } from '@nestjs/core';
import { AggregateRoot, CqrsModule, EventBus, EventPublisher, EventsHandler, ofType, Saga } from '@nestjs/cqrs';
import { EventEmitter2, EventEmitterModule } from '@nestjs/event-emitter';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DurableEventsHandler, DurableOnEvent, MmmqModule } from 'mmmq';
import { untilDelivered } from 'mmmq/testing';
import { ignoreElements, type Observable, tap } from 'rxjs';

const seen = { emitter: [] as string[], cqrs: [] as string[], inMemory: [] as string[], failures: [] as string[] };

class Placed {
  readonly dates = new Map([['placed', new Date(0)]]);

  constructor(
    readonly way: string,
    readonly extra?: unknown,
  ) {}

  get label(): string {
    return this.dates.get('placed') instanceof Date ? this.way : 'no date';
  }
}

class Gift extends Placed {}
class Order extends AggregateRoot {}

class Token {
  #value = 1;

  get value(): number {
    return this.#value;
  }
}

@Injectable()
class Ledger implements OnModuleInit, OnApplicationShutdown {
  constructor(@Inject(EventEmitter2) private readonly emitter: EventEmitter2) {}

  onModuleInit(): void {
    this.emitter.emit('order.placed', new Placed('startup'));
  }

  onApplicationShutdown(): void {
    this.emitter.emit('order.placed', new Placed('shutdown'));
  }

  @DurableOnEvent('order.*', { name: 'ledger', key: (event) => event.dates.size })
  book(event: Placed): void {
    seen.emitter.push(event.label);
  }

  @Saga()
  watch = (events: Observable<object>): Observable<never> =>
    events.pipe(
      ofType(Gift),
      tap(() => seen.inMemory.push('saga')),
      ignoreElements(),
    );
}

@DurableEventsHandler([Placed, Gift], { name: 'projection', key: (event) => event.dates.size, scope: Scope.REQUEST })
class Projection {
  constructor(@Inject(REQUEST) private readonly event: Placed) {}

  handle(): void {
    seen.cqrs.push(this.event.label);
  }
}

@EventsHandler(Placed)
class Cache {
  handle({ way }: Placed): void {
    seen.inMemory.push(way);
  }
}

function start(store: string, work: boolean) {
  const onError = (error: unknown) => seen.failures.push(/args\S+/.exec(String(error))?.[0] ?? String(error));
  @Module({
    imports: [EventEmitterModule.forRoot({ wildcard: true }), CqrsModule, MmmqModule.forRoot({ store, work, onError })],
    providers: [Ledger, Projection, Cache],
  })
  class HandlersModule {}
  return NestFactory.createApplicationContext(HandlersModule, { logger: false, abortOnError: false });
}

/** Publishes in one application, and handles the events in the next. */
export async function useDurableHandlers(): Promise<typeof seen> {
  const store = await mkdtemp(join(tmpdir(), 'mmmq-test-'));
  const web = await start(store, false);
  await web.get(EventEmitter2).emitAsync('order.placed', new Placed('emitAsync'));
  await web.get(EventBus).publish(new Gift('publish'));
  await web.get(EventBus).publishAll([new Placed('publishAll')]);
  const order = web.get(EventPublisher).mergeObjectContext(new Order());
  order.apply(new Placed('commit'));
  order.apply(new Placed('private', new Token()));
  void order.commit();
  await web.close();
  const worker = await start(store, true);
  await untilDelivered(worker, { timeoutMs: 30_000 });
  await worker.close();
  await rm(store, { recursive: true });
  return seen;
}
