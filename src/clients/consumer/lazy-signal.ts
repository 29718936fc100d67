/**
 * Not a private field, which a proxy of the context or an object that inherits from it could not read. Not a symbol,
 * which a copy by property names would lack. Its value is a function, so that a deep freeze of the context does not
 * reach the call's state.
 */
const SIGNAL_OF = '__signalOf';

const SIGNAL: PropertyDescriptor = {
  enumerable: true,
  configurable: true,
  get(this: { readonly [SIGNAL_OF]: () => AbortSignal }): AbortSignal {
    return this[SIGNAL_OF]();
  },
};

/**
 * Adds the property `signal`, which calls `signalOf` only when it is read. All contexts share its getter. A getter in
 * an object literal is a new function each time, so V8 makes that object a hash table, and only a full collection frees
 * what the getter refers to.
 */
export function withLazySignal<Context extends object>(
  context: Context,
  signalOf: () => AbortSignal,
): Context & { readonly signal: AbortSignal } {
  // A proxy may not wrap the value of a property that is not configurable.
  Object.defineProperty(context, SIGNAL_OF, { value: signalOf, configurable: true });
  return Object.defineProperty(context, 'signal', SIGNAL) as Context & { readonly signal: AbortSignal };
}
