import type { IncomingMessage, ServerResponse } from 'node:http';
import { type BodyClaim, claimFinder, type ClaimFinder } from './body-claim.js';

/** The private members of an Express application. The router of `@nestjs/platform-node` has only `handle`. */
export interface ExpressInternals<Router = { readonly caseSensitive?: boolean; readonly strict?: boolean }> {
  handle(request: IncomingMessage, response: ServerResponse, done?: unknown): void;
  readonly router?: Router;
  /** Express 4 has these two instead, and its `router` throws. */
  readonly _router?: Router;
  readonly lazyrouter?: unknown;
}

const NODE_ROUTING = { caseSensitive: true, strict: false };
/** What surrounds the path in a request's target. A client of a proxy also sends the scheme and the host. */
const AROUND_PATH = /^\w+:\/\/[^/?#]*|[?#].*/g;

export function routerOf<Router>(app: ExpressInternals<Router>): Router | undefined {
  return app.lazyrouter === undefined ? app.router : app['_router'];
}

/**
 * Claims bodies before the router gets a request. Middleware cannot do that. Added early, it makes Express 4 create its
 * router, which ignores later settings. Added late, it follows the parsers of `main.ts`.
 */
export function mountOnExpress(app: ExpressInternals, claims: readonly BodyClaim[]): void {
  const { handle } = app;
  let finder: ClaimFinder | undefined;
  app.handle = (request, response, done) => {
    const find = (finder ??= claimFinder(claims, routerOf(app) ?? NODE_ROUTING));
    const { method = '', url = '' } = request;
    const claim = find(method, url.replace(AROUND_PATH, ''));
    if (claim === undefined) return handle.call(app, request, response, done);
    const next = (): void => {
      // The parsers of Express 4 skip a request that has been read only if it has this flag.
      Object.assign(request, { _body: true });
      if (!request.readableEnded) hideBody(request, (path) => find(method, path) === claim);
      handle.call(app, request, response, done);
    };
    claim.take(request, response, next, request);
  };
}

/**
 * Parsers skip a request without the headers that announce a body. Node.js has already taken the framing from them.
 * They return when the router sets `request.route` to our route, so guards see them.
 */
function hideBody(request: IncomingMessage, isOwnRoute: (path: string) => boolean): void {
  const { 'content-length': length, 'transfer-encoding': coding } = request.headers;
  if (length === undefined && coding === undefined) return;
  delete request.headers['content-length'];
  delete request.headers['transfer-encoding'];
  let route: { readonly path?: unknown } | undefined;
  Object.defineProperty(request, 'route', {
    configurable: true,
    get: () => route,
    set: (matched: typeof route) => {
      route = matched;
      if (!isOwnRoute(String(route?.path))) return;
      if (length !== undefined) request.headers['content-length'] = length;
      if (coding !== undefined) request.headers['transfer-encoding'] = coding;
    },
  });
}
