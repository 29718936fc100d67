import { Injectable, type ScopeOptions } from '@nestjs/common';
import { isObject, OptionRules } from '../../../foundation/common/options/index.js';
import { InvalidValueError } from '../../../foundation/core/index.js';
import {
  checkedName,
  declareHandler,
  declareOnPrototype,
  EVENTS_HANDLER_METADATA,
  type HandlerDeclaration,
} from '../declarations.js';
import type { PayloadClass } from '../payload/index.js';
import { checkedOptions, type EventHandlerOptions, HANDLER_OPTIONS } from './handler-options.js';

/** What identifies a handler and its events. `@DurableOnEvent` also takes the {@link EventHandlerOptions}. */
// oxlint-disable-next-line typescript/no-explicit-any -- The emitter's arguments have no types.
export interface DurableOnEventOptions<Args extends readonly unknown[] = any[]> {
  /**
   * Identifies the handler's stored events, so keep it when you rename the method. It is also its name in
   * `events.listeners` and in the console.
   */
  readonly name: string;
  /**
   * Gets the event's arguments. Events with the same key are handled one at a time, in order. An event without a key
   * waits for no other. Default none.
   */
  readonly key?: ((...args: Args) => string | number | bigint | null | undefined) | undefined;
  /** Further classes whose instances arrive with their methods, such as subclasses and nested ones. Default none. */
  readonly classes?: readonly PayloadClass[] | undefined;
}

/** The same for `@DurableEventsHandler`. `scope` and `durable` are those of `@Injectable`. */
export interface DurableEventsHandlerOptions<Event = unknown> extends DurableOnEventOptions<[Event]>, ScopeOptions {}

/** The two stay apart, because an application's interface may extend the first with a `backoff` of its own. */
type AllOnEventOptions = DurableOnEventOptions<never> & EventHandlerOptions;

/** @internal */
export interface EventDeclaration extends HandlerDeclaration {
  readonly key: ((...args: readonly unknown[]) => unknown) | undefined;
  readonly classes: readonly PayloadClass[];
  readonly options: EventHandlerOptions;
}

/** @internal */
export interface OnEventDeclaration extends EventDeclaration {
  readonly event: Parameters<typeof DurableOnEvent>[0];
}

/** @internal */
export interface EventsHandlerDeclaration extends EventDeclaration {
  readonly events: readonly PayloadClass[];
}

const OPTIONS = ['name', 'key', 'classes', ...HANDLER_OPTIONS];
const OPTIONS_OF_ON_EVENT = ['async', 'nextTick', 'promisify', 'objectify', 'prependListener', 'suppressErrors'];
const CIRCULAR_IMPORT = 'a circular import can make one undefined';

/**
 * Replaces `@OnEvent`. Each emit is stored, and one process of the application then calls the method, with retries:
 *
 *     @DurableOnEvent('order.paid', { name: 'ledger', key: (event) => event.orderId })
 *     book(event: OrderEvent): Promise<void> { … }
 *
 * It needs `MmmqModule`. `emitAsync` resolves when the event is stored, and does not wait for the method.
 * @param event as for `@OnEvent`. An array is one name in segments, so stack the decorator for several events.
 * @throws {InvalidValueError} at load time, for an invalid option or a static method
 */
export function DurableOnEvent(
  event: string | symbol | readonly (string | symbol)[],
  options: DurableOnEventOptions & EventHandlerOptions,
): MethodDecorator {
  const decorator = '@DurableOnEvent';
  const segments = [event].flat();
  if (segments.length === 0 || !segments.every((each) => typeof each === 'string' || typeof each === 'symbol'))
    throw new InvalidValueError(`the event of ${decorator}`, String(event), `must be a name; ${CIRCULAR_IMPORT}`);
  const needless = OPTIONS_OF_ON_EVENT.find((option) => isObject(options) && option in options);
  if (needless !== undefined) {
    const why = 'a durable handler always runs later, and its errors never reach the publisher';
    throw new OptionRules(decorator).invalid(needless, undefined, `does not apply, because ${why}; remove it`);
  }
  const declaration: OnEventDeclaration = { ...declarationOf(decorator, OPTIONS, options), event };
  const { from } = declaration.options;
  if (from !== undefined && segments.some((each) => typeof each === 'symbol'))
    throw new OptionRules(decorator).invalid(
      'from',
      from,
      'needs a string as the event, because a symbol exists in only one process',
    );
  return (target, method, descriptor) => declareHandler(target, method, descriptor, declaration);
}

/**
 * Replaces `@EventsHandler` of `@nestjs/cqrs`. Each published event is stored, and one process of the application then
 * calls `handle`, with retries:
 *
 *     @DurableEventsHandler([OrderPlaced, OrderPaid], { name: 'projection', key: (event) => event.orderId })
 *     class Projection { handle(event: OrderPlaced | OrderPaid): Promise<void> { … } }
 *
 * It needs `MmmqModule`. `publish` and `publishAll` resolve when the events are stored.
 * @throws {InvalidValueError} at load time, for an invalid option
 */
export function DurableEventsHandler<EventClass extends PayloadClass>(
  events: EventClass | readonly EventClass[],
  options: DurableEventsHandlerOptions<EventClass['prototype']> & Omit<EventHandlerOptions, 'from'>,
): ClassDecorator {
  const decorator = '@DurableEventsHandler';
  const handled: unknown[] = [events].flat();
  if (!areClasses(handled) || handled.length === 0 || typeof options === 'function') {
    const rule = `must be a class or an array of classes; ${CIRCULAR_IMPORT}`;
    throw new InvalidValueError(`the events of ${decorator}`, '', rule);
  }
  if (isObject(options) && Object.hasOwn(options, 'from'))
    throw new OptionRules(decorator).invalid(
      'from',
      undefined,
      'applies only to @DurableOnEvent; provide the handler in each process that publishes',
    );
  const common = declarationOf(decorator, [...OPTIONS, 'scope', 'durable'], options);
  const declaration: EventsHandlerDeclaration = {
    ...common,
    classes: [...handled, ...common.classes],
    events: handled,
  };
  return (target) => {
    if (typeof target !== 'function') throw new InvalidValueError(decorator, common.name, 'must decorate a class');
    const { scope, durable = false } = options;
    if (scope !== undefined) Injectable({ scope, durable })(target);
    // Otherwise the class would inherit the `@EventsHandler` of its base class, and get those events too.
    if (!Reflect.hasOwnMetadata(EVENTS_HANDLER_METADATA, target))
      Reflect.defineMetadata(EVENTS_HANDLER_METADATA, undefined, target);
    declareOnPrototype(target.prototype as object, 'handle', declaration);
  };
}

function declarationOf(
  decorator: string,
  known: readonly string[],
  options: Partial<AllOnEventOptions> = {},
): EventDeclaration {
  const rules = new OptionRules(decorator);
  rules.object('', options, known);
  const { name, key, classes = [] } = options;
  if (key !== undefined && typeof key !== 'function')
    throw rules.invalid('key', key, 'must be a function, such as (event) => event.orderId');
  if (!areClasses(classes))
    throw rules.invalid('classes', undefined, `must be an array of classes; ${CIRCULAR_IMPORT}`);
  const named = { ...options, name: checkedName(name, rules) };
  return {
    decorator,
    name: named.name,
    key: key as EventDeclaration['key'],
    classes,
    options: checkedOptions(named, decorator),
  };
}

function areClasses(values: unknown): values is readonly PayloadClass[] {
  return Array.isArray(values) && values.every((value) => typeof value === 'function' && value.prototype !== undefined);
}
