import { EventEmitter2 } from '@nestjs/event-emitter';
import { type HandledEvent, NodeReports, reportEvents } from '../../broker/dispatcher/index.js';
import { ignore } from '../../common/async/index.js';
import { distinctObjects } from '../../common/injection/index.js';
import { loggerThatTestsShow, modulesWith, providersOf } from '../../common/lifecycle/index.js';
import { SafeLogger } from '../../common/telemetry/index.js';
import type { DurableHandler } from '../durable-handler.js';
import type { HandlerHost } from '../handler-host.js';
import type { EventSource } from './event-calls.js';
import type { OnEventDeclaration } from './event.decorators.js';
import { HandlerTopic, type Subscription } from './handler-topic.js';
import { TenantScopes } from './tenant-scopes.js';
import { wrapMethod } from './wrap-method.js';

/** The description of a symbol that the package does not export. Older versions lack that provider. */
const OPTIONS_TOKEN = 'EVENT_EMITTER_MODULE_OPTIONS';

/** Makes each emit store a message for the `@DurableOnEvent` methods that match it. */
export function connect(handlers: readonly DurableHandler<OnEventDeclaration>[], host: HandlerHost): void {
  const provided = modulesWith(host.modules, EventEmitter2).map(
    (module) => module.getProviderByKey<EventEmitter2 | undefined>(EventEmitter2).instance,
  );
  // A test may have replaced the emitter with a mock.
  const emitters = [...distinctObjects(provided)].filter((emitter) => emitter instanceof EventEmitter2);
  const subscriptions = HandlerTopic.subscriptionsOf(handlers, host, sourceOf(emitters, host));
  for (const emitter of emitters) new EmitterBridge(emitter, subscriptions).attach();
  const events = subscriptions.map(({ declaration }) => handledEventOf(declaration, emitters[0]));
  reportEvents(host.get(NodeReports), 'emitter', events);
  if (emitters.length > 0 && !emitters.some((emitter) => Reflect.get(emitter, 'wildcard'))) warnOfWildcards(events);
}

/** Wildcards are off by default. The emitter then takes `*` literally, so the handler silently never runs. */
function warnOfWildcards(events: readonly HandledEvent[]): void {
  const logger = new SafeLogger(loggerThatTestsShow('MmmqModule'));
  for (const { dispatcher, event } of events.filter((each) => each.event.includes('*')))
    logger.warn(
      `the durable handler ${dispatcher} handles '${event}', but the emitter has no wildcards, so only that exact ` +
        'name reaches it; import EventEmitterModule.forRoot({ wildcard: true })',
    );
}

function sourceOf(emitters: readonly EventEmitter2[], { modules }: HandlerHost): EventSource {
  const options = providersOf(modules)
    .filter(({ token }) => typeof token === 'symbol' && token.description === OPTIONS_TOKEN)
    .map(({ instance }) => instance as { inheritRequestContextId?: boolean } | undefined);
  const inheritsContextId = options.some((each) => each?.inheritRequestContextId);
  const scoped = inheritsContextId ? providersOf(modules).filter((each) => !each.isDependencyTreeStatic()) : [];
  const scopes = new TenantScopes(
    inheritsContextId,
    scoped.map(({ token }) => token),
  );
  return {
    findsTenant: (payload) => scopes.findsTenant(payload),
    contextIdOf: (payload, hadTenant) => scopes.contextIdOf(payload, hadTenant),
    // As an emit does. A wildcard handler reads the event's name there.
    beforeCall: (event) => {
      for (const emitter of emitters) Reflect.set(emitter, 'event', event);
    },
  };
}

function handledEventOf({ name, event }: OnEventDeclaration, emitter: unknown): HandledEvent {
  const { wildcard, delimiter = '.' } = (emitter ?? {}) as { wildcard?: boolean; delimiter?: string };
  return {
    dispatcher: name,
    event: [event].flat().map(String).join(delimiter),
    ...(wildcard === true && { delimiter }),
  };
}

/** It subscribes like any listener, so the emitter's wildcards and delimiter apply. */
class EmitterBridge {
  /** The writes of the `emitAsync` that is on the stack. */
  private writes: Promise<void>[] | undefined;

  constructor(
    private readonly emitter: EventEmitter2,
    private readonly subscriptions: readonly Subscription<OnEventDeclaration>[],
  ) {}

  attach(): void {
    this.subscribe();
    this.surviveShutdownHook();
    this.guardEmitAsync();
  }

  private subscribe(): void {
    for (const { declaration, topic } of this.subscriptions)
      this.emitter.on(declaration.event as string, (...args: unknown[]) => {
        const write = topic.store(this.currentEvent(), args, declaration);
        this.writes?.push(write);
        return write;
      });
  }

  private currentEvent(): string {
    const { event, delimiter } = this.emitter as unknown as { event: unknown; delimiter: string };
    return Array.isArray(event) ? event.map(String).join(delimiter) : String(event);
  }

  /** Nest removes all listeners in its own shutdown hook, after which other hooks may still emit. */
  private surviveShutdownHook(): void {
    wrapMethod(this.emitter, 'removeAllListeners', (remove, event) => {
      const result = remove();
      if (event === undefined) this.subscribe();
      return result;
    });
  }

  /** Many publishers do not await `emitAsync`. A failed write, which is logged, must not end their process. */
  private guardEmitAsync(): void {
    wrapMethod<Promise<unknown>>(this.emitter, 'emitAsync', (emitAsync) => {
      const outer = this.writes;
      const writes: Promise<void>[] = (this.writes = []);
      try {
        const results = emitAsync();
        for (const write of writes) write.catch(() => results.catch(ignore));
        return results;
      } finally {
        this.writes = outer;
      }
    });
  }
}
