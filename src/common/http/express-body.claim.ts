import type { IncomingMessage, ServerResponse } from 'node:http';
import type { HttpServer } from '@nestjs/common';

/** Express sets `path` to the path it routes by, without the query. */
type Middleware = (
  request: IncomingMessage & { readonly path: string },
  response: ServerResponse,
  next: () => void,
) => void;

const claims = new WeakSet<object>();

/**
 * Adds Express middleware whose only effect is to keep a body away from the application's parsers. Any other middleware
 * on all paths sends every publish through the Express router. A direct route skips the parsers, so it skips this too.
 */
export function useBodyClaim(adapter: HttpServer, middleware: Middleware): void {
  claims.add(middleware);
  adapter.use(middleware);
}

export function isBodyClaim(middleware: object): boolean {
  return claims.has(middleware);
}
