import { inspect, isDeepStrictEqual } from 'node:util';
import { describe, expect, it, jest } from '@jest/globals';
import { withLazySignal } from './lazy-signal.js';

const { signal } = new AbortController();

function deepProxyOf<Target extends object>(target: Target): Target {
  return new Proxy(target, {
    get(...access) {
      const value: unknown = Reflect.get(...access);
      return typeof value === 'function' ? deepProxyOf(value) : value;
    },
  });
}

describe('withLazySignal', () => {
  it('asks for the signal only when it is read', () => {
    const signalOf = jest.fn(() => signal);
    const context = withLazySignal({}, signalOf);
    expect(signalOf).not.toHaveBeenCalled();
    expect(context.signal).toBe(signal);
  });

  it.each<[string, (context: object) => unknown]>([
    ['Object.keys', Object.keys],
    ['JSON.stringify', JSON.stringify],
    ['inspect', inspect],
    ['a spread', (context) => Reflect.ownKeys({ ...context })],
    ['Object.assign', (context) => Reflect.ownKeys(Object.assign({}, context))],
    ['toStrictEqual', (context) => context],
    ['isDeepStrictEqual', (context) => isDeepStrictEqual(context, { offset: 1, signal })],
    ['an assignment', (context) => [Reflect.set(context, 'signal', 1), Reflect.set(context, 'offset', 2)]],
    ['delete', (context) => [Reflect.deleteProperty(context, 'signal'), Object.keys(context)]],
  ])('is like a getter in a literal for %s', (_, use) => {
    const literal = {
      offset: 1,
      get signal(): AbortSignal {
        return signal;
      },
    };
    expect(use(withLazySignal({ offset: 1 }, () => signal))).toStrictEqual(use(literal));
  });

  it.each<[string, (context: object) => object]>([
    ['a copy', (context) => ({ ...context })],
    ['a copy of the descriptors', (context) => Object.defineProperties({}, Object.getOwnPropertyDescriptors(context))],
    [
      'a copy of the descriptors by name',
      (context) =>
        Object.defineProperties({}, Object.fromEntries(Object.entries(Object.getOwnPropertyDescriptors(context)))),
    ],
    ['a proxy that also wraps the values', deepProxyOf],
    ['an object that inherits', (context) => Object.create(context) as object],
    ['a frozen context', Object.freeze],
  ])('gives the signal to %s', (_, derive) => {
    expect(Reflect.get(derive(withLazySignal({}, () => signal)), 'signal')).toBe(signal);
  });
});
