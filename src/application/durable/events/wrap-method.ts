/**
 * Wraps a method of one object. The wrapper inherits the method's properties, so a test's spy on the method still works
 * in `expect`.
 */
export function wrapMethod<Result>(
  target: object,
  name: string,
  around: (proceed: () => Result, firstArgument: unknown) => Result,
): void {
  const method = Reflect.get(target, name) as (...args: unknown[]) => Result;
  const wrapper = (...args: unknown[]): Result => around(() => method.apply(target, args), args[0]);
  Reflect.set(target, name, Object.setPrototypeOf(wrapper, method));
}

/** Like {@link wrapMethod}, but a call keeps its `this`, and reaches a later patch of the prototype, such as a spy. */
export function observeMethod(target: object, name: string, before: (firstArgument: unknown) => void): void {
  const method = Reflect.get(target, name) as () => unknown;
  const holder = Object.hasOwn(target, name) ? { [name]: method } : (Object.getPrototypeOf(target) as object);
  function wrapper(this: unknown, ...args: unknown[]): unknown {
    before(args[0]);
    return Reflect.apply(Reflect.get(holder, name) as () => unknown, this, args);
  }
  Reflect.set(target, name, Object.setPrototypeOf(wrapper, method));
}
