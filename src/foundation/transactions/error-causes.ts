/** A chain of causes can be a cycle. */
const MAX_CAUSES = 8;

/** The error and its causes, from the outermost. */
export function causesOf(error: unknown): object[] {
  const causes: object[] = [];
  for (let each = error; isObject(each) && causes.length < MAX_CAUSES; each = causeOf(each)) causes.push(each);
  return causes;
}

/** An application can reject with any object, such as a proxy that throws for an unknown property. */
function causeOf(error: object): unknown {
  try {
    return (error as Error).cause;
  } catch {
    return undefined;
  }
}

/** It also recognizes an error of the other build. */
export function isOwnError(error: unknown): boolean {
  const code = isObject(error) ? (error as { readonly code?: unknown }).code : undefined;
  return typeof code === 'string' && code.startsWith('MMMQ_');
}

export function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}
