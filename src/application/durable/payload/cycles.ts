import { types } from 'node:util';
import { errorMessage } from '../../../foundation/core/index.js';
import { classNameOf } from './reflection.js';

/** Stands for the result of a conversion that follows a circular reference without end. */
export const ENDLESS: unique symbol = Symbol('endless');

const CIRCULAR = /Maximum call stack size|circular structure/;
/** Limits the memory for a class that is used as a dictionary. */
const MAX_ROUTES = 100;

/**
 * The routes to a cycle on which the conversions of a class have had no end, by its prototype. They are remembered,
 * because a stack overflow takes tens of milliseconds.
 */
type Routes = WeakMap<object, Set<string>>;
const routesOfProcess: Routes = new WeakMap();

/** Finds the circular references of one emit. It reads no value until a conversion of its class has failed on one. */
export class Cycles {
  private readonly leadsToCycle = new Map<object, boolean>();
  /** The fields that lead to a cycle, such as `Order.items`. */
  private readonly steps = new Set<string>();
  /** Those of `toJSON` itself. With other values it may succeed, and must then hide what it leaves out. */
  private readonly routesOfEmit: Routes = new WeakMap();

  /** @param kind tells the conversions of one value apart */
  convert<Result>(kind: string, value: object, conversion: () => Result): Result | typeof ENDLESS {
    const prototype = (Object.getPrototypeOf(value) ?? value) as object;
    const endlessRoutes = kind === 'toJSON' ? this.routesOfEmit : routesOfProcess;
    const routes = endlessRoutes.get(prototype);
    if (routes?.has(this.routeOf(kind, value)) === true) return ENDLESS;
    try {
      return conversion();
    } catch (error) {
      if (!CIRCULAR.test(errorMessage(error)) || this.fieldsOf(value).length === 0) throw error;
      // Plain objects share a prototype, but not a `toJSON`.
      if (classNameOf(value) !== undefined && (routes?.size ?? 0) < MAX_ROUTES)
        endlessRoutes.set(prototype, (routes ?? new Set<string>()).add(this.routeOf(kind, value)));
      return ENDLESS;
    }
  }

  /** The fields that lead to a cycle. It calls no getter, because that of a lazy relation would start a query. */
  fieldsOf(value: object): string[] {
    return Object.keys(value).filter((key) => this.isCircular(Object.getOwnPropertyDescriptor(value, key)?.value));
  }

  private routeOf(kind: string, value: object): string {
    return [kind, ...this.fieldsOf(value), ...[...this.steps].sort()].join();
  }

  private isCircular(value: unknown): boolean {
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return false;
    const known = this.leadsToCycle.get(value);
    if (known !== undefined) return known;
    // A member that comes back here has closed a cycle.
    this.leadsToCycle.set(value, true);
    const members = types.isMap(value) || types.isSet(value) ? [...value.values()] : [];
    const fields = this.fieldsOf(value);
    const name = classNameOf(value);
    if (name !== undefined) for (const key of fields) this.steps.add(`${name}.${key}`);
    const isCircular = members.filter((member) => this.isCircular(member)).length + fields.length > 0;
    this.leadsToCycle.set(value, isCircular);
    return isCircular;
  }
}

/** A stand-in whose getters can still read those fields, while a loop over its keys skips them. */
export function withUnlistedFields<Value extends object>(value: Value, keys: readonly string[]): Value {
  const fields: PropertyDescriptorMap = Object.getOwnPropertyDescriptors(value);
  for (const key of keys) fields[key] = { ...fields[key], enumerable: false };
  return Object.create(Object.getPrototypeOf(value) as object | null, fields) as Value;
}
