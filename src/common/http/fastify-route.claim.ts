import type { Socket } from 'node:net';
import { PassThrough, pipeline, type Readable } from 'node:stream';
import type { BodyReader, BodyRule } from './body.reader.js';
import { onClose } from './on-close.js';
import { type FastifyReply, type FastifyRequest, withHeadersOf } from './platform.js';
import type { RoutePaths } from './route-paths.js';

type Done = (error?: Error | null) => void;
type Hook = (request: FastifyRequest, reply: FastifyReply, done: Done) => void;
type PreParsingHook = (request: FastifyRequest, reply: FastifyReply, payload: Readable, done: Done) => void;

/** The subset of Fastify's route options used here. */
interface RouteOptions {
  readonly method: string | readonly string[];
  url: string;
  bodyLimit?: number;
  preParsing?: PreParsingHook | PreParsingHook[];
  preValidation?: Hook | Hook[];
}

/** The subset of a Fastify instance used here. */
export interface FastifyInstance {
  addHook(name: 'onRoute', hook: (route: RouteOptions) => void): void;
}

/** Headers of a request without a body, for which Fastify runs no parser. */
const WITHOUT_BODY = { 'content-type': undefined, 'content-length': '0', 'transfer-encoding': undefined };

/**
 * Claims the bodies of a route and its batch route on Fastify. Fastify picks a parser by the headers, and responds
 * itself if it has none or the body exceeds its own limit. So the body is read first, and Fastify sees the headers of a
 * bodiless request until parsing is over.
 */
export function claimFastifyRoutes(fastify: FastifyInstance, paths: RoutePaths, bodies: BodyReader): void {
  fastify.addHook('onRoute', (route) => {
    if (![route.method].flat().includes('POST')) return;
    if (route.url !== paths.single && route.url !== paths.batch) return;
    claimFastifyRoute(route, bodies, route.url === paths.single ? bodies.single : bodies.batch);
  });
}

/** Claims the body of one route. Call it from an `onRoute` hook. */
export function claimFastifyRoute(route: RouteOptions, bodies: Pick<BodyReader, 'claim'>, rule: BodyRule): void {
  // Plugins that also read the body, such as fastify-raw-body, stop at this limit.
  route.bodyLimit = rule.maxBytes;
  // Deferred until later plugins have added their hooks. Fastify reads hooks from the options when it gets ready.
  queueMicrotask(() => claim(route, bodies, rule));
}

function claim(route: RouteOptions, bodies: Pick<BodyReader, 'claim'>, rule: BodyRule): void {
  const originalHeaders = new WeakMap<FastifyRequest, FastifyRequest['headers']>();
  const read: PreParsingHook = (request, reply, payload, done) => {
    const response = withHeadersOf(reply);
    const next = (): void => {
      originalHeaders.set(request, request.headers);
      request.headers = { ...request.headers, ...WITHOUT_BODY };
      done();
    };
    const fail = (error: Error): void => {
      if (response.headersSent) return;
      // Drain the rest of the body, which would otherwise block the connection.
      request.raw.unpipe().resume();
      done(error);
    };
    bodies.claim(
      request.raw,
      response,
      rule,
      next,
      payload === request.raw ? payload : bytesOf(payload, request.raw.socket, fail),
    );
  };
  const restoreHeaders: Hook = (request, _reply, done) => {
    request.headers = originalHeaders.get(request) ?? request.headers;
    done();
  };
  // Placed directly before and after parsing, so the route's other hooks see the original body and headers.
  route.preParsing = [...[route.preParsing ?? []].flat(), read];
  route.preValidation = [restoreHeaders, ...[route.preValidation ?? []].flat()];
}

/**
 * Adapts a stream that a `preParsing` hook substituted for the request. Unlike the request, it may emit strings, may
 * fail while the client awaits a response, and is not closed when the client disconnects.
 */
function bytesOf(payload: Readable, socket: Socket, onFailure: (error: Error) => void): Readable {
  const bytes = new PassThrough();
  const unwatchSocket = onClose(socket, () => bytes.destroy());
  bytes.once('close', unwatchSocket);
  pipeline(payload, bytes, (error) => {
    if (error && !socket.destroyed) onFailure(error);
  });
  // Deferred until the reader has attached. It would treat an already closed stream as read and skip it.
  if (socket.destroyed) process.nextTick(() => bytes.destroy());
  return bytes;
}
