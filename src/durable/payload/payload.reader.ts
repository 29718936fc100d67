import { Reject } from '../../consumer/index.js';
import { ERROR_FIELDS, type Fields, originalKey, VALUE_TYPES } from './format.js';
import type { PayloadClasses } from './payload-classes.js';

const BUILT_IN_ERRORS = [AggregateError, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError];

export class UnknownClass extends Reject {
  constructor(readonly className: string) {
    const remedy = 'add a class with that name to the option classes, and redrive the dead letter';
    super(`the event was stored with the class ${className}, which this handler does not have; ${remedy}`);
  }
}

/**
 * Restores what `writePayload` has returned. It calls no constructor and no setter of the application.
 * @throws {Reject} if a stored class or type is unknown
 */
export function readPayload(stored: readonly unknown[], classes: PayloadClasses): unknown[] {
  const reader = new PayloadReader(classes);
  return stored.map((each) => reader.value(each));
}

class PayloadReader {
  /** Each is added before its members are read, because they may refer to it. */
  private readonly objects: object[] = [];

  constructor(private readonly classes: PayloadClasses) {}

  value(stored: unknown): unknown {
    if (typeof stored !== 'object' || stored === null) return stored;
    if (Array.isArray(stored)) return this.filled<unknown[]>([], stored, (array, item) => array.push(item));
    const { $type, value } = stored as Fields;
    switch ($type) {
      case undefined:
      case 'Error':
        return this.object(stored as Fields);
      case 'ref':
        return this.objects[value as number];
      case 'Set':
        return this.filled(new Set(), value, (set, item) => set.add(item));
      case 'Map':
        return this.filled(new Map(), value, (map, entry) => map.set(...(entry as [unknown, unknown])));
      default: {
        const type = VALUE_TYPES.get($type as string);
        if (type === undefined) throw new Reject(`the event has a value of the unknown type ${String($type)}`);
        return type.read(value as string);
      }
    }
  }

  private filled<Collection extends object>(
    collection: Collection,
    items: unknown,
    add: (collection: Collection, item: unknown) => unknown,
  ): Collection {
    this.objects.push(collection);
    for (const item of items as unknown[]) add(collection, this.value(item));
    return collection;
  }

  private object(stored: Fields): object {
    const isError = stored['$type'] === 'Error';
    const object = this.blank(stored, isError) as Fields;
    this.objects.push(object);
    for (const storedKey of Object.keys(stored)) {
      const key = originalKey(storedKey);
      if (key === undefined) continue;
      const value = this.value(stored[storedKey]);
      const enumerable = !(isError && ERROR_FIELDS.includes(key));
      if (enumerable && !(key in object)) object[key] = value;
      else Object.defineProperty(object, key, { value, enumerable, writable: true, configurable: true });
    }
    return object;
  }

  private blank(stored: Fields, isError: boolean): object {
    const className = stored['$class'] as string | undefined;
    if (className === undefined) return isError ? builtInError(stored['name']) : {};
    const type = this.classes.named(className);
    if (type === undefined) throw new UnknownClass(className);
    const prototype = type.prototype as object;
    const instance = (isError ? Object.setPrototypeOf(new Error(), prototype) : Object.create(prototype)) as object;
    // The methods of decimal.js need the field that the writer has left out.
    return Object.hasOwn(prototype, 'constructor') ? instance : Object.assign(instance, { constructor: type });
  }
}

function builtInError(name: unknown): object {
  const { prototype } = BUILT_IN_ERRORS.find((type) => type.name === name) ?? Error;
  return Object.setPrototypeOf(new Error(), prototype) as object;
}
