import { Buffer } from 'node:buffer';
import { types } from 'node:util';

/** A class, even an abstract one or one with a private constructor. */
export interface PayloadClass<Instance = unknown> {
  readonly name: string;
  readonly prototype: Instance;
}

/** A use of a `#private` member as written, and as TypeScript, swc, Babel and esbuild compile it for older targets. */
const PRIVATE_USE = /\bthis\.(#[\p{ID_Continue}$]+)/gu;
const COMPILED_PRIVATE_USE = /_(?:classPrivate|class_private_|privateAdd)\w*(?:\._)?\)?\(this\b/;
const STATIC_PRIVATE = /\bstatic\s*(?:async|get|set)?\s*(#[\p{ID_Continue}$]+)/gu;
const NATIVE = /\{\s*\[native code\]\s*\}\s*$/;

/** Also true for the plain objects of another realm, which Node's own functions return under Jest. */
export function isPlainObject(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null;
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Undefined for a primitive, an array and a plain object. */
export function classNameOf(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value) || isPlainObject(value)) return undefined;
  return (typeof value.constructor === 'function' && value.constructor.name) || undefined;
}

/** Nearest first, and without `Object.prototype`. */
export function prototypesOf(value: object): object[] {
  if (isPlainObject(value)) return [];
  const prototype = Object.getPrototypeOf(value) as object;
  return [prototype, ...prototypesOf(prototype)];
}

export function ownConstructorOf(prototype: object): PayloadClass | undefined {
  const type: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value;
  return typeof type === 'function' ? type : undefined;
}

export function overrides(prototypes: readonly object[], base: object): boolean {
  return prototypes.flatMap(Reflect.ownKeys).some((key) => key !== 'constructor' && key in base);
}

export function isNative(type: PayloadClass): boolean {
  return NATIVE.test(sourceOf(type));
}

/** JavaScript has no reflection on private members, so this reads the source. */
export function hasPrivateMembers(type: PayloadClass): boolean {
  const source = sourceOf(type);
  const namesOf = (pattern: RegExp): unknown[] => Array.from(source.matchAll(pattern), ([, name]) => name);
  const statics = namesOf(STATIC_PRIVATE);
  return COMPILED_PRIVATE_USE.test(source) || namesOf(PRIVATE_USE).some((name) => !statics.includes(name));
}

export function sourceOf(type: PayloadClass): string {
  return Function.prototype.toString.call(type);
}

export function hasToJson(value: unknown): value is { toJSON(key: string): unknown } {
  return typeof (value as { toJSON?: unknown } | null | undefined)?.toJSON === 'function';
}

/**
 * The instance's own getters that are not enumerable, and that its class lacks. A name such as `__helper` marks a
 * library's internals.
 */
export function hiddenGettersOf(instance: object): string[] {
  return Object.getOwnPropertyNames(instance).filter(
    (key) =>
      !Object.prototype.propertyIsEnumerable.call(instance, key) &&
      !key.startsWith('__') &&
      Object.getOwnPropertyDescriptor(instance, key)?.get !== undefined &&
      !prototypesOf(instance).some((each) => Object.getOwnPropertyDescriptor(each, key)?.get !== undefined),
  );
}

/** Undefined for any other value, and if its getter throws. Reading it must not cost the event. */
export function primitiveOf(instance: object, key: string): string | number | bigint | undefined {
  try {
    const value: unknown = Reflect.get(instance, key);
    return typeof value === 'string' || typeof value === 'number' || typeof value === 'bigint' ? value : undefined;
  } catch {
    return undefined;
  }
}

export function isError(value: object): boolean {
  return value instanceof Error || types.isNativeError(value);
}

/** Under Jest, `instanceof` misses the values that Node's own functions return. */
export function builtInTypeOf(value: object): string {
  if (Array.isArray(value)) return 'Array';
  if (isPlainObject(value)) return 'Object';
  if (types.isDate(value)) return 'Date';
  if (types.isUint8Array(value)) return Buffer.isBuffer(value) ? 'Buffer' : 'Uint8Array';
  if (types.isMap(value)) return 'Map';
  if (types.isSet(value)) return 'Set';
  if (types.isRegExp(value)) return 'RegExp';
  return value instanceof URL ? 'URL' : 'other';
}
