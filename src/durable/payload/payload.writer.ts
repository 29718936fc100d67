import { Buffer } from 'node:buffer';
import { types } from 'node:util';
import { ErrorCode, errorMessage, MmmqError } from '../../core/index.js';
import { ERROR_FIELDS, type Fields, storedKey, VALUE_TYPES } from './format.js';
import { isPlainObject, type PayloadClasses } from './payload-classes.js';

export interface PayloadRules {
  readonly classes: PayloadClasses;
  /** The limit of a message. */
  readonly maxBytes: number;
  /** Gets what will not arrive as it was sent. The path is a function, because most warnings are repeats. */
  warn(warning: string, path: () => string): void;
}

/** A level takes at most two levels of JSON, of which a message may have 512. */
const MAX_DEPTH = 250;
const MAX_PATH_LENGTH = 200;
const IDENTIFIER = /^[A-Za-z_$][\w$]*$/;
/** The shortest value and its comma. */
const MIN_VALUE_BYTES = 2;

/** Ends the walk. Its message follows the path. */
class Unstorable extends Error {}

/**
 * Copies the arguments into the form that format.ts describes.
 * @throws {MmmqError} with the path of a value that cannot be stored
 */
export function writePayload(args: readonly unknown[], rules: PayloadRules): unknown[] {
  const writer = new PayloadWriter(rules);
  try {
    return writer.items(args);
  } catch (cause) {
    if (cause instanceof Unstorable) throw new MmmqError(ErrorCode.INVALID_VALUE, `${writer.path()} ${cause.message}`);
    throw new MmmqError(ErrorCode.INVALID_VALUE, `${writer.path()} cannot be read: ${errorMessage(cause)}`, { cause });
  }
}

class PayloadWriter {
  private readonly keys: (string | number)[] = [];
  private readonly positions = new Map<object, number>();
  /** A lower bound, which stops the copy of a huge payload early. The broker checks the exact size. */
  private bytes = 0;

  constructor(private readonly rules: PayloadRules) {}

  /** `args[0].order.items[2]` */
  path(): string {
    const steps = this.keys.map((key) => (IDENTIFIER.test(String(key)) ? `.${key}` : `[${JSON.stringify(key)}]`));
    const path = `args${steps.join('')}`;
    return path.length > MAX_PATH_LENGTH ? `${path.slice(0, MAX_PATH_LENGTH)}…` : path;
  }

  items(items: readonly unknown[]): unknown[] {
    const written: unknown[] = [];
    for (let index = 0; index < items.length; index += 1) written.push(this.member(items, index));
    return written;
  }

  private member(parent: object, key: string | number): unknown {
    if (this.keys.push(key) > MAX_DEPTH) throw new Unstorable(`is nested more than ${MAX_DEPTH} levels deep`);
    this.count(MIN_VALUE_BYTES + (typeof key === 'string' ? key.length : 0));
    const written = this.value((parent as Fields)[key]);
    this.keys.pop();
    return written;
  }

  private value(value: unknown): unknown {
    switch (typeof value) {
      case 'string':
        this.count(Buffer.byteLength(value));
        return value;
      case 'boolean':
        return value;
      case 'number':
        return Number.isFinite(value) && !Object.is(value, -0) ? value : this.text('number', value);
      case 'undefined':
      case 'bigint':
        return this.text(typeof value, value);
      case 'object':
        return value === null ? null : this.object(value);
      default:
        throw new Unstorable(`is a ${typeof value}; send only data`);
    }
  }

  private text($type: string, value: unknown): Fields {
    this.count(types.isUint8Array(value) ? value.length : $type.length);
    const text = VALUE_TYPES.get($type)?.write(value as never);
    return text === undefined ? { $type } : { $type, value: text };
  }

  private object(value: object): unknown {
    const position = this.positions.get(value);
    if (position !== undefined) return { $type: 'ref', value: position };
    const type = builtInTypeOf(value);
    // Fake timers have a subclass too, but its instances have no fields.
    if (type === 'Date' && Object.keys(value).length > 0)
      this.warn(`is an instance of ${value.constructor.name}, and arrives as a plain Date`);
    if (VALUE_TYPES.has(type)) return this.text(type, value);
    this.positions.set(value, this.positions.size);
    switch (type) {
      case 'Object':
        return this.fields(value, Object.keys(value), {});
      case 'Array':
      case 'Set':
      case 'Map':
        return this.collection(type, value as Iterable<unknown>);
      default:
        return this.instance(value);
    }
  }

  private collection($type: string, value: Iterable<unknown>): unknown {
    const { name } = value.constructor;
    if (name !== $type) this.warn(`is an instance of ${name}, and arrives as a plain ${$type} of its items`);
    return Array.isArray(value) ? this.items(value) : { $type, value: this.items([...value]) };
  }

  private instance(value: object): Fields {
    const { storedName, problem, warning } = this.rules.classes.treatmentOf(value);
    if (problem !== undefined) throw new Unstorable(`${problem}; send its data instead`);
    if (warning !== undefined) this.warn(warning);
    const marked: Fields = storedName === undefined ? {} : { $class: storedName };
    // decimal.js, which Prisma uses, gives each instance its constructor as a field.
    const keys = Object.keys(value).filter((key) => key !== 'constructor' || typeof value[key] !== 'function');
    if (!(value instanceof Error || types.isNativeError(value))) return this.fields(value, keys, marked);
    const hidden = ERROR_FIELDS.filter((key) => key in value && !keys.includes(key));
    return this.fields(value, [...keys, ...hidden], { $type: 'Error', ...marked });
  }

  private fields(value: object, keys: readonly string[], written: Fields): Fields {
    for (const key of keys) written[storedKey(key)] = this.member(value, key);
    for (const symbol of Object.getOwnPropertySymbols(value))
      if (Object.prototype.propertyIsEnumerable.call(value, symbol))
        this.warn('has a field with a symbol as its key, which is not stored');
    return written;
  }

  private count(bytes: number): void {
    this.bytes += bytes;
    const { maxBytes } = this.rules;
    if (this.bytes > maxBytes) throw new Unstorable(tooLarge(maxBytes));
  }

  private warn(warning: string): void {
    this.rules.warn(warning, () => this.path());
  }
}

/** What follows the path in the error. */
export function tooLarge(maxBytes: number): string {
  return `makes the event larger than ${maxBytes} bytes; send an id instead, or raise events.message.maxBytes`;
}

/** Under Jest, `instanceof` misses the values that Node's own functions return. */
function builtInTypeOf(value: object): string {
  if (Array.isArray(value)) return 'Array';
  if (isPlainObject(value)) return 'Object';
  if (types.isDate(value)) return 'Date';
  if (types.isUint8Array(value)) return Buffer.isBuffer(value) ? 'Buffer' : 'Uint8Array';
  if (types.isMap(value)) return 'Map';
  if (types.isSet(value)) return 'Set';
  if (types.isRegExp(value)) return 'RegExp';
  return value instanceof URL ? 'URL' : 'other';
}
