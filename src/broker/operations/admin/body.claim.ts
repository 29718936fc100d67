import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import type { ApplicationConfig, HttpAdapterHost } from '@nestjs/core';
import { RoutePaths, whenAdapterSet } from '../../../common/http/index.js';
import { bodyOf } from './request-body.js';

type ExpressRequest = IncomingMessage & { readonly path: string; _body?: boolean };
type PreParsingHook = (
  request: { raw: IncomingMessage; headers: object },
  reply: unknown,
  payload: Readable,
) => Promise<Readable>;

/** The subset of a Fastify instance used here. */
interface FastifyInstance {
  addHook(
    name: 'onRoute',
    hook: (route: { url: string; preParsing?: PreParsingHook | PreParsingHook[] }) => void,
  ): void;
}

/**
 * Reads the admin API's request bodies before the application's parser does. That parser would round the numbers of a
 * published message, and reject invalid JSON in its own format.
 */
export class AdminBodyClaim {
  /** @param path the API's path, without the global prefix and a leading slash */
  constructor(host: HttpAdapterHost, config: ApplicationConfig, path: string) {
    const paths = new RoutePaths(config, path);
    const isAdmin = (url: string): boolean => url.toLowerCase().startsWith(`${paths.single.toLowerCase()}/`);
    whenAdapterSet(host, () => {
      const adapter = host.httpAdapter;
      if (adapter.getType() === 'fastify') claimOnFastify(adapter.getInstance<FastifyInstance>(), isAdmin);
      else adapter.use(middlewareOf(isAdmin));
    });
  }
}

function middlewareOf(
  isAdmin: (url: string) => boolean,
): (request: ExpressRequest, _: unknown, next: () => void) => void {
  return (request, _response, next) => {
    if (request.method === 'GET' || !isAdmin(request.path)) return next();
    // The parsers of Express 4 skip a request only if it has this flag.
    request['_body'] = true;
    void bodyOf(request).finally(next);
  };
}

function claimOnFastify(fastify: FastifyInstance, isAdmin: (url: string) => boolean): void {
  const replaceBody: PreParsingHook = async (request, _reply, payload) => {
    await bodyOf(request.raw, payload);
    // Fastify parses this placeholder instead, and compares its length with the header.
    request.headers = { ...request.headers, 'content-length': '2' };
    return Readable.from([Buffer.from('{}')], { objectMode: false });
  };
  fastify.addHook('onRoute', (route) => {
    if (isAdmin(route.url)) route.preParsing = [...[route.preParsing ?? []].flat(), replaceBody];
  });
}
