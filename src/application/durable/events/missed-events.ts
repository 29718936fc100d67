import { EMITTER_EVENTS_SECTION, type HandledEvent, NodeReports } from '../../../broker/dispatcher/index.js';
import { TOPIC_QUEUE_INITIALIZED } from '../../../broker/topic-queue/index.js';
import { loggerThatTestsShow } from '../../../foundation/common/lifecycle/index.js';
import { SafeLogger } from '../../../foundation/common/telemetry/index.js';
import type { DurableHandler } from '../durable-handler.js';
import type { HandlerHost } from '../handler-host.js';
import { type EventName, EventNames, emittersOf } from './event-names.js';
import type { OnEventDeclaration } from './event.decorators.js';
import { observeMethod } from './wrap-method.js';

/** Limits the memory and the work of an application that generates the names of its events. */
const MAX_NAMES = 1000;

/**
 * Warns once for each handler of another process that misses an event of this one.
 *
 * A listener would change what `emit` returns, so this wraps the emitter's methods. It does so only once such a handler
 * runs, and examines each name once.
 */
export class MissedEvents {
  private readonly own: readonly OnEventDeclaration[];
  private readonly warned = new Set<string>();
  private readonly checked = new Set<string>();
  /** The events of other processes' handlers. */
  private reported: readonly HandledEvent[] = [];
  /** Those that this process may fail to store. */
  private atRisk: readonly HandledEvent[] = [];
  private names: EventNames | undefined;
  private isWrapped = false;

  constructor(
    handlers: readonly DurableHandler[],
    private readonly host: HandlerHost,
  ) {
    const ofEmitter = handlers.filter(({ decorator }) => decorator === '@DurableOnEvent');
    this.own = ofEmitter.flatMap(({ declarations }) => declarations as OnEventDeclaration[]);
  }

  watch(): void {
    if (this.host.options.handlers?.warnWithoutPublish === false) return;
    this.host.get(NodeReports).watch<HandledEvent[]>(EMITTER_EVENTS_SECTION, (others) => {
      // By their text, because every replica reports the same handlers.
      const all = new Map(others.flatMap(({ section = [] }) => section).map((each) => [JSON.stringify(each), each]));
      this.follow([...all.values()]);
    });
  }

  private follow(reported: readonly HandledEvent[]): void {
    if (JSON.stringify(reported) !== JSON.stringify(this.reported)) this.checked.clear();
    this.reported = reported;
    this.atRisk = reported.filter((each) => !this.warned.has(each.dispatcher) && !this.storesAll(each));
    if (this.atRisk.length === 0 || this.isWrapped) return;
    this.isWrapped = true;
    for (const emitter of emittersOf(this.host.modules))
      for (const method of ['emit', 'emitAsync'])
        observeMethod(emitter, method, (event) => {
          if (!this.checked.has(event as string)) this.check(event);
        });
  }

  private check(event: unknown): void {
    if (this.checked.size >= MAX_NAMES || !isText(event)) return;
    const text = this.ownNames.textOf(event);
    if (this.checked.has(text)) return;
    this.checked.add(text);
    if (text === TOPIC_QUEUE_INITIALIZED) return;
    for (const handler of this.atRisk) {
      if (this.warned.has(handler.dispatcher) || this.stores(handler, text)) continue;
      if (handles(handler, text) && !this.storesForReplica(handler, text)) this.warn(handler, text);
    }
  }

  /** During a deploy, a replica with `from` copies the source's events for all replicas. A broadcast has no copies. */
  private storesForReplica({ dispatcher, broadcast }: HandledEvent, event: string): boolean {
    const replicas = this.reported.filter((each) => each.dispatcher === dispatcher && each.broadcast !== true);
    return broadcast !== true && replicas.some((each) => handles(each, event) && this.stores(each, event));
  }

  /** A pattern of the handler may match more than the same pattern of a source, so only an equal one counts. */
  private storesAll(handler: HandledEvent): boolean {
    const { event } = handler;
    return event.includes('*') ? this.patternsFor(handler).includes(event) : this.stores(handler, event);
  }

  private stores(handler: HandledEvent, event: string): boolean {
    return this.patternsFor(handler).some((pattern) => this.ownNames.matches(pattern, event));
  }

  /** The emits that this process stores for the handler. */
  private patternsFor({ dispatcher, from }: HandledEvent): readonly string[] {
    const direct = this.own.filter(({ name }) => name === dispatcher).map(({ event }) => this.ownNames.textOf(event));
    return [...direct, ...this.sources.flatMap(([source, patterns]) => (source === from ? patterns : []))];
  }

  private get sources(): readonly (readonly [string, readonly string[]])[] {
    return Object.entries(this.host.options.handlers?.publish ?? {});
  }

  private get ownNames(): EventNames {
    return (this.names ??= EventNames.of(emittersOf(this.host.modules)[0]));
  }

  private warn({ dispatcher, from }: HandledEvent, event: string): void {
    this.warned.add(dispatcher);
    const remedy = this.remedyFor(event, from);
    new SafeLogger(loggerThatTestsShow('MmmqModule')).warn(
      `this process emits ${event}, but does not store it for the durable handler ${dispatcher} of another process; ` +
        `${remedy}, or provide the handler here too. Ignore this during a deploy that adds or removes the handler. ` +
        'If it belongs to another application, set handlers.warnWithoutPublish to false. This warning is logged once',
    );
  }

  private remedyFor(event: string, from: string | undefined): string {
    if (from !== undefined) return `add the event to handlers.publish.${from} here`;
    const [source] = this.sources.find(([, all]) => all.some((each) => this.ownNames.matches(each, event))) ?? [];
    return source === undefined
      ? `set handlers: { publish: { app: ['${event}'] } } here and from: 'app' on the handler`
      : `set from: '${source}' on the handler`;
  }
}

function handles(handler: HandledEvent, event: string): boolean {
  return EventNames.reportedAs(handler).matches(handler.event, event);
}

/** A symbol exists in only one process. */
function isText(event: unknown): event is EventName {
  return typeof event === 'string' || (Array.isArray(event) && event.every((each) => typeof each === 'string'));
}
