import type { HttpAdapterHost } from '@nestjs/core';

/**
 * Calls back once the application has its HTTP adapter. In a testing module the adapter is set after the providers are
 * created. Without HTTP it is never set.
 */
export function whenAdapterSet(host: HttpAdapterHost, onSet: () => void): void {
  const { init$ } = host as Partial<HttpAdapterHost>;
  if (init$ !== undefined) init$.subscribe(onSet);
  else if ((host.httpAdapter as unknown) != null) onSet();
  else afterNextAssignment(host, onSet);
}

/** Nest 10 and early versions of Nest 11 have no `init$`. Each call wraps the accessor that the previous one left. */
function afterNextAssignment(host: HttpAdapterHost, onSet: () => void): void {
  const inner = (Object.getOwnPropertyDescriptor(host, 'httpAdapter') ??
    Object.getOwnPropertyDescriptor(Object.getPrototypeOf(host), 'httpAdapter')) as PropertyDescriptor;
  let isWaiting = true;
  Object.defineProperty(host, 'httpAdapter', {
    ...inner,
    set(adapter: unknown): void {
      inner.set?.call(host, adapter);
      if (!isWaiting || adapter == null) return;
      isWaiting = false;
      onSet();
    },
  });
}
