import 'reflect-metadata';
import type { Type } from '@nestjs/common';
import { OptionRules } from '../common/options/index.js';
import { dispatcherNameProblem, InvalidValueError, LOCAL_TARGET, TopicPattern } from '../core/index.js';

/** Which messages a listener receives, and how their content is passed. The default is parsed JSON. */
export interface MessageListenerOptions {
  /**
   * The dispatcher whose messages this listener receives. `LocalModule` creates it, so listeners with different names
   * each receive a topic, with their own checkpoints, retries and dead letters. By default a listener receives the
   * messages of every dispatcher that no listener names.
   */
  readonly name?: string | undefined;
  /**
   * Converts the content to this class (class-transformer) and validates it (class-validator). Invalid content becomes
   * a dead letter immediately, and the reason lists the invalid fields.
   */
  readonly dto?: Type<object> | undefined;
  /** With `dto`: strips fields that the class does not declare. Default false. */
  readonly whitelist?: boolean | undefined;
  /** Passes the exact bytes as a `Buffer`, because JSON.parse loses digits of large numbers. Not with `dto`. */
  readonly raw?: boolean | undefined;
}

/** The metadata that the decorator stores on a method. */
interface ListenerDefinition {
  readonly patterns: readonly TopicPattern[];
  readonly options: MessageListenerOptions;
}

/** A method with at least one `@MessageListener`. */
export interface Declaration {
  readonly method: string;
  readonly definitions: readonly ListenerDefinition[];
  /** The functions that were decorated. Another decorator or a subclass may have replaced them since. */
  readonly functions: readonly object[];
}

// Registered symbols, because an application can load both the ES module build and the CommonJS build.
/** On the function, where it survives being copied to another class by a mixin. */
const DEFINITIONS = Symbol.for('mmmq.message-listener');
/** On the prototype, where it survives the replacement of the function. */
const DECLARATIONS = Symbol.for('mmmq.message-listener.declarations');
const RULES = new OptionRules('@MessageListener');
const OPTIONS = ['dto', 'whitelist', 'raw', 'name'] as const satisfies readonly (keyof MessageListenerOptions)[];

/**
 * Registers a provider or controller method as the listener for all topics that match a pattern:
 *
 *     @MessageListener('order.**')
 *     async onOrder(content: Order, context: MessageContext): Promise<void> { … }
 *
 * Returning or resolving acknowledges the message. Throwing sends a NACK with the error's message, and the message is
 * resent. Throw {@link Reject} to dead-letter it or {@link RetryLater} to defer it. If several listeners with the same
 * `name`, or with none, match a topic, only the one with the most specific pattern is called.
 *
 * @param patterns one or more, in dispatcher syntax: `order.*`, `order.**`, `order-?`
 * @throws {InvalidValueError} at load time, for an invalid pattern or option or a static method
 */
export function MessageListener(
  patterns: string | TopicPattern | readonly (string | TopicPattern)[],
  options: MessageListenerOptions = {},
): MethodDecorator {
  const definition: ListenerDefinition = { patterns: patternsOf(patterns), options: checked(options) };
  return (target, method, descriptor) => {
    const rule = 'must decorate a named instance method, not a static method, a property, a symbol or an accessor';
    const listener: unknown = (descriptor as PropertyDescriptor | undefined)?.value;
    if (typeof target === 'function' || typeof method === 'symbol' || typeof listener !== 'function')
      throw new InvalidValueError('@MessageListener of', String(method), rule);
    Reflect.defineMetadata(DEFINITIONS, [...definitionsOf(listener), definition], listener);
    const declarations = ownDeclarationsOf(target);
    const { definitions = [], functions = [] } = declarations.get(method) ?? {};
    declarations.set(method, {
      method,
      definitions: [...definitions, definition],
      functions: [...functions, listener],
    });
    Reflect.defineMetadata(DECLARATIONS, declarations, target);
  };
}

/** The listeners of a class, including inherited ones. For each method, the nearest declaration applies. */
export function declarationsOf(prototype: object | null): readonly Declaration[] {
  if (prototype === null || prototype === Object.prototype) return [];
  const inherited = declarationsOf(Object.getPrototypeOf(prototype) as object | null);
  const all = new Map(inherited.map((declaration) => [declaration.method, declaration]));
  for (const [method, { value }] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
    const definitions = typeof value === 'function' ? definitionsOf(value as object) : [];
    if (definitions.length > 0) all.set(method, { method, definitions, functions: [value as object] });
  }
  for (const [method, declaration] of ownDeclarationsOf(prototype)) all.set(method, declaration);
  return [...all.values()];
}

function ownDeclarationsOf(prototype: object): Map<string, Declaration> {
  return (Reflect.getOwnMetadata(DECLARATIONS, prototype) as Map<string, Declaration> | undefined) ?? new Map();
}

/** The definitions on a method. Empty if it is not a listener. */
export function definitionsOf(method: object): readonly ListenerDefinition[] {
  return (Reflect.getOwnMetadata(DEFINITIONS, method) as readonly ListenerDefinition[] | undefined) ?? [];
}

function patternsOf(given: string | TopicPattern | readonly (string | TopicPattern)[]): readonly TopicPattern[] {
  const patterns = [given].flat().map((pattern) => TopicPattern.of(String(pattern)));
  if (patterns.length === 0) throw new InvalidValueError('the patterns of @MessageListener', '[]', 'must not be empty');
  return patterns;
}

function nameProblem(name: string): string | undefined {
  if (typeof name !== 'string') return 'must be a string';
  if (name.toLowerCase() === String(LOCAL_TARGET)) return 'is reserved for the listeners without a name';
  return dispatcherNameProblem(name);
}

function checked(options: MessageListenerOptions): MessageListenerOptions {
  RULES.object('', options, OPTIONS);
  const { name, dto, whitelist, raw } = options;
  const problem = name === undefined ? undefined : nameProblem(name);
  if (problem !== undefined) throw RULES.invalid('name', name, problem);
  if (dto !== undefined && typeof dto !== 'function') throw RULES.invalid('dto', dto, 'must be a class');
  if (whitelist !== undefined && typeof whitelist !== 'boolean')
    throw RULES.invalid('whitelist', whitelist, 'must be true or false');
  if (raw !== undefined && typeof raw !== 'boolean') throw RULES.invalid('raw', raw, 'must be true or false');
  if (raw === true && dto !== undefined)
    throw RULES.invalid('raw', raw, 'cannot be combined with dto, because raw content is not parsed');
  if (whitelist === true && dto === undefined) throw RULES.invalid('whitelist', whitelist, 'requires dto');
  return { ...options };
}
